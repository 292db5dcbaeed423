// The extra fields that some interventions need besides a reason. Each function returns the form controls and a
// function that reads their values for the request.

import { board, knownCouriers, loadOfflineCouriers, nameOf, numberOf, vehicleOf } from "/assets/desk/board.js";
import { typedAmount } from "/assets/month/amounts.js";
import { placeField } from "/assets/orders/fields.js";
import { ACCOUNTS, COURIER_CASH, cashHeld } from "/assets/shared/accounts.js";
import { ask } from "/assets/shared/calls.js";
import { button, choice, el, field, suggest } from "/assets/shared/elements.js";
import {
  capital,
  epoch,
  localDate,
  localTime,
  minutes,
  seconds,
  timestamp,
  typedDayEnd,
  typedTime,
} from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnits, minorUnitsOf, sum } from "/assets/shared/money.js";
import { totalOf } from "/assets/shared/ride.js";
import { dropoffOf, isOpen, missedStops, returnSentence, routeOf, stopName } from "/assets/shared/stops.js";

/**
 * @typedef {object} About The subject of an action, as provided by its panel.
 * @property {string} [title]
 * @property {api.Job[]} [jobs]
 * @property {api.Job[]} [recentJobs]
 * @property {api.Job[]} [reservedJobs]
 * @property {api.PlannedTour} [tour]
 * @property {api.JobSeries} [series]
 * @property {api.Candidate[]} [candidates]
 * @property {api.Courier} [courier]
 * @property {string} [courierId]
 * @property {string[]} [couriers]
 * @property {api.Admission} [admission]
 * @property {string} [client]
 * @property {api.ClientLimitStatus} [status]
 * @property {api.PersonBalance} [account]
 * @property {api.PersonBalance} [balance]
 * @property {string} [zone]
 * @property {api.IntakePause} [pause]
 * @property {number} [waiting]
 */

/**
 * @template [Request=api.InterveneRequest]
 * @typedef {object} Fields
 * @property {HTMLElement[]} controls
 * @property {(accepted: api.Assignment["acceptedViolations"]) => Partial<Request>} values
 * @property {Record<string, string>} [refusals]
 * @property {() => Promise<boolean>} [isCurrent] See `write`.
 * @property {(reason: string) => unknown} [useReason] Adjusts the fields to a preset reason.
 */

const amountLabel = () => gettext("Amount in {currency}", { currency: market.currency.code });
const isoTime = (typed) => timestamp(typedTime(typed));

/**
 * Return an `isCurrent` check for a form that changes a finished job's amounts.
 * @param {api.Job} job
 */
function hasSameAmounts(job) {
  /** @param {api.Job} version */
  const amountsOf = ({ money, stops }) => JSON.stringify([money, stops.map(({ cashTaken }) => cashTaken)]);
  return async () => amountsOf((await ask("JobService/GetJob", { jobId: job.jobId })).job) === amountsOf(job);
}

/**
 * Return an `isCurrent` check that fails if someone has recorded a payment on one of these accounts in the meantime.
 * @param {api.PersonBalance} shown
 */
const isStillUnpaid =
  ({ personId, accounts }) =>
  async () => {
    const { account: now } = await ask("PayService/GetAccount", { personId, startTime: timestamp(market.time) });
    const sizeOf = (rows = [], name) => Math.abs(rows.find(({ account }) => account === name)?.balance.minorUnits ?? 0);
    return accounts.every(({ account }) => sizeOf(now.accounts, account) >= sizeOf(accounts, account));
  };

/**
 * Create the amount field, prefilled with all that is left to refund. Several jobs can be refunded in full instead.
 * @param {About} about
 * @returns {Fields}
 */
export function refund({ jobs: [job, other] }) {
  const left = other ? "" : typedAmount(totalOf(job.money ?? {}));
  const amount = el("input", { ...amountAttributes(), required: true, value: left });
  const inFull = el("input", { type: "checkbox", oninput: () => amount.toggleAttribute("disabled", inFull.checked) });
  return {
    controls: [
      field(amountLabel(), amount),
      other && el("label", { class: "check" }, inFull, gettext("Refund each job in full")),
    ],
    values: () => (inFull.checked ? { refundAll: true } : { refundMinorUnits: minorUnitsOf(amount.value) }),
    refusals: { REFUND_TOO_HIGH: gettext("That’s more than is left to refund.") },
    isCurrent: other ? undefined : hasSameAmounts(job),
  };
}

/**
 * @param {About} about
 * @returns {Fields}
 */
export function adjustment({ recentJobs = [] }) {
  const amount = el("input", { ...amountAttributes(), required: true, autofocus: true });
  const job = choice({}, [
    ["", gettext("none")],
    ...recentJobs.map((recentJob) => [
      recentJob.jobId,
      `${numberOf(recentJob)} ${stopName(dropoffOf(recentJob)).address}`,
    ]),
  ]);
  return {
    controls: [field(amountLabel(), amount), field(gettext("For which job?"), job)],
    values: () => ({ adjustment: { minorUnits: minorUnitsOf(amount.value), jobId: job.value } }),
  };
}

const PERSON_PAYS = "PAYMENT_DIRECTION_PERSON_PAYS";
const referenceField = (input) =>
  field(gettext("Reference"), input, gettext("Payment, invoice or receipt number. Don’t include names."));

/**
 * Create the fields for a payment's account, direction and amount. If `release` is set, the amount is written off.
 * @param {About} about
 * @returns {Fields<api.SettleAccountRequest>}
 */
export function settlement({ account: person, title }, release) {
  const names = person.accounts.map((balance) => [balance.account, ACCOUNTS[balance.account]]);
  const account = choice({ required: true }, names.length > 1 ? [["", ""], ...names] : names);
  const direction = choice({ required: true }, [
    ["", ""],
    [PERSON_PAYS, gettext("{name} pays us", { name: title })],
    ["PAYMENT_DIRECTION_PLATFORM_PAYS", gettext("We pay {name}", { name: title })],
  ]);
  const amount = el("input", { ...amountAttributes(), required: true });
  const reference = el("input", { required: true, maxlength: 140, autocomplete: "off" });
  return {
    controls: [
      field(gettext("Account"), account),
      field(release ? gettext("Which payment do you want to write off?") : gettext("Who pays?"), direction),
      field(amountLabel(), amount),
      !release && referenceField(reference),
    ],
    values: () => ({
      account: /** @type {api.SettleAccountRequest["account"]} */ (account.value),
      direction: /** @type {api.PaymentDirection} */ (direction.value),
      minorUnits: minorUnitsOf(amount.value),
      reference: reference.value.trim(),
      release,
    }),
    isCurrent: isStillUnpaid(person),
  };
}

/**
 * Create the fields for cash that a courier hands in. The amount defaults to all the cash they have.
 * @param {About} about
 * @returns {Fields<api.SettleAccountRequest>}
 */
export function cashHandedIn({ balance }) {
  const amount = el("input", { ...amountAttributes(), required: true, value: typedAmount(cashHeld(balance)) });
  const reference = el("input", { required: true, maxlength: 140, value: gettext("Cash box") });
  return {
    controls: [field(amountLabel(), amount), referenceField(reference)],
    values: () => ({
      account: COURIER_CASH,
      direction: PERSON_PAYS,
      minorUnits: minorUnitsOf(amount.value),
      reference: reference.value.trim(),
    }),
    isCurrent: isStillUnpaid(balance),
  };
}

/** The labels for a client's limits, keyed by field name. */
export const LIMITS = {
  openJobs: gettext("open jobs"),
  openQuotes: gettext("open quotes"),
  series: gettext("series"),
  freeCancellations: gettext("free cancellations"),
  trustedJobs: gettext("trusted jobs"),
};

/**
 * Create the fields for a client's limits. Only edited limits are sent, so the rest keep their own or policy values.
 * @param {About} about
 * @returns {Fields<api.SetClientLimitsRequest>}
 */
export function limits({ status }) {
  /** @type {[name: string, input: HTMLInputElement][]} */
  const inputs = Object.keys(LIMITS).map((name) => [
    name,
    el("input", { type: "number", min: 0, required: true, value: status.limits[name] }),
  ]);
  return {
    controls: [el("div", { class: "fields" }, ...inputs.map(([name, input]) => field(capital(LIMITS[name]), input)))],
    values: () => ({
      limits: Object.fromEntries(
        inputs
          .filter(([, input]) => input.value !== input.defaultValue)
          .map(([name, input]) => [name, Number(input.value)]),
      ),
    }),
  };
}

/**
 * @param {Record<string, api.Fault>} faults The fault that each preset reason implies.
 * @returns {Fields}
 */
export function fault(faults) {
  const who = choice({}, [
    ["FAULT_PLATFORM", gettext("the platform")],
    ["FAULT_NOBODY", gettext("nobody")],
    ["FAULT_CLIENT", gettext("the client")],
    ["FAULT_COURIER", gettext("the courier")],
  ]);
  return {
    controls: [field(gettext("Who is at fault?"), who, gettext("This determines any fee and compensation."))],
    values: () => ({ fault: /** @type {api.Fault} */ (who.value) }),
    useReason: (reason) => suggest(who, faults[reason]),
  };
}

/** @returns {Fields} */
export function delay() {
  const later = el("input", { type: "number", min: 0, max: 43_200 });
  return {
    controls: [field(gettext("Postpone by (minutes)"), later, gettext("Required if a time window has already ended."))],
    values: () => ({ delay: `${Number(later.value) * 60}s` }),
  };
}

/** @returns {Fields} */
export function notice() {
  const text = el("textarea", { rows: 2, maxlength: 400, required: true, autofocus: true });
  return {
    controls: [field(gettext("Notice"), text, gettext("The courier will see this in the app."))],
    values: () => ({ notice: text.value.replaceAll(/\s+/g, " ") }),
  };
}

// The value of the option for typing in an ID. It can't collide with a real ID, because IDs never contain spaces.
const OTHER = " ";

/**
 * Create a courier picker: candidates with their added time, then other known couriers, then an option to type an ID.
 * @param {Omit<About, "jobs"> & { jobs?: (api.Job | api.Courier)[] }} about
 */
function courierChoice({ courier, jobs: [job] = [courier], courierId = "", candidates = [] }) {
  const added = new Map(
    candidates
      .filter((candidate) => !candidate.errorReason)
      .map((candidate) => [candidate.courierId, ` (+${minutes(seconds(candidate.addedDuration))})`]),
  );
  const ids = new Set(
    [
      ...added.keys(),
      ...knownCouriers().filter((id) => id !== job?.courierId || job.state === "JOB_STATE_OFFERED"),
      courierId,
    ].filter(Boolean),
  );
  const typed = el("input", { autocomplete: "off", spellcheck: "false" });
  const other = field(gettext("Courier ID"), typed);
  const show = () => {
    other.hidden = select.value !== OTHER;
    typed.required = !other.hidden;
  };
  const labelOf = (id, couriers = board.couriers) =>
    [nameOf(id), vehicleOf(id, couriers)].filter(Boolean).join(" · ") + (added.get(id) ?? "");
  const select = choice({ oninput: show, required: true }, [
    ...[...ids].map((id) => [id, labelOf(id)]),
    [OTHER, gettext("another courier")],
  ]);
  const offline = [...select.options].filter(({ value }) => value !== OTHER && !vehicleOf(value));
  const addVehicles = (couriers) => {
    for (const option of offline) option.text = labelOf(option.value, couriers);
  };
  if (offline.length) loadOfflineCouriers().then(addVehicles, () => {}); // the names alone are enough to choose
  if (courierId) select.value = courierId;
  // Only candidates are known to have enough seats, so don't preselect any other driver.
  else if (!added.size && job && "kind" in job && job.kind === "JOB_KIND_RIDE") select.value = "";
  show();
  return {
    controls: [field(gettext("Courier"), select), other],
    id: () => (select.value === OTHER ? typed.value.trim() : select.value),
  };
}

/**
 * @param {About} about
 * @returns {Fields}
 */
export function assignment(about, mustAgree = false) {
  const courier = courierChoice(about);
  const evidence = el("input", { required: true, maxlength: 400 });
  const how = field(gettext("How did they agree?"), evidence);
  const agreed = el("input", {
    type: "checkbox",
    oninput: () => {
      how.hidden = evidence.disabled = !agreed.checked;
    },
  });
  how.hidden = evidence.disabled = !mustAgree;
  return {
    controls: [
      ...courier.controls,
      el(
        "label",
        { class: "check", hidden: mustAgree },
        agreed,
        gettext("The courier already agreed, so skip the offer"),
      ),
      how,
    ],
    values: (acceptedViolations) => ({
      assignment: {
        courierId: courier.id(),
        acceptedViolations,
        ...(mustAgree || agreed.checked
          ? { mode: "ASSIGNMENT_MODE_AGREED", evidence: evidence.value }
          : { mode: "ASSIGNMENT_MODE_OFFER" }),
      },
    }),
  };
}

/**
 * @param {About} about
 * @returns {Fields}
 */
export function handover(about) {
  const { controls, values } = assignment(about, true);
  const isKept = about.jobs?.some((job) => job.kept);
  const where = placeField(
    isKept
      ? gettext("Where are the goods?")
      : gettext("Meeting place (leave blank for the current courier’s location, if it is known)"),
  );
  return {
    controls: [...controls, where.control],
    values: (accepted) => ({ ...values(accepted), handoverPlace: where.place() }),
    refusals: {
      PLACE_REQUIRED: gettext("Enter a meeting place. Clients can see this location, and the courier may be at home."),
    },
  };
}

/**
 * Create the fields for handing over jobs, with the option to hand over all the work of the courier who has them.
 * @param {About} about
 * @returns {Fields}
 */
export function jobHandover(about) {
  const fields = handover(about);
  const [{ courierId }] = about.jobs;
  if (about.jobs.some((job) => job.kept || job.courierId !== courierId)) return fields;

  const whole = el("input", { type: "checkbox" });
  const text = gettext("{name} can’t continue: hand over the whole route and end the shift", {
    name: nameOf(courierId),
  });
  /** @type {Partial<api.InterveneRequest>} */
  const route = { kind: "INTERVENTION_KIND_HAND_OVER_ROUTE", jobIds: undefined, courierIds: [courierId] };
  return {
    ...fields,
    controls: [...fields.controls, el("label", { class: "check" }, whole, text)],
    values: (accepted) => ({ ...fields.values(accepted), ...(whole.checked && route) }),
  };
}

const stopChoice = (stops) =>
  choice(
    {},
    stops.map((stop) => [stop.stopId, stopName(stop).line]),
  );

/**
 * Create the field for choosing the stop to retry. `where` is an optional field for its new address.
 * @param {About} about
 * @returns {Fields}
 */
export function secondAttempt({ jobs: [job] }, where = null) {
  const which = stopChoice(missedStops(job));
  return {
    controls: [field(gettext("Stop"), which), where?.control],
    values: () => ({
      completion: { step: "PROGRESS_STEP_TRY_AGAIN", stop: Number(which.value), place: where?.place() },
    }),
  };
}

export const correctedAttempt = (about) => secondAttempt(about, placeField(gettext("New address"), true));

/**
 * @param {About} about
 * @returns {Fields}
 */
export function returnPlace({ jobs: [job] }) {
  const where = placeField(gettext("Another address (optional)"));
  return {
    controls: [el("p", {}, returnSentence(job)), where.control],
    values: () => ({ completion: { step: "PROGRESS_STEP_RETURN", place: where.place() } }),
  };
}

/**
 * Create the fields for correcting the cash that the courier took at one of a finished job's stops.
 * @param {About} about
 * @returns {Fields}
 */
export function correctedCash({ jobs: [job] }) {
  const which = stopChoice(routeOf(job));
  which.value = String((job.stops.findLast(({ cashTaken }) => cashTaken) ?? dropoffOf(job)).stopId);
  const cash = el("input", { ...amountAttributes(), required: true, autofocus: true });
  return {
    controls: [
      field(gettext("Stop"), which),
      field(
        gettext("Cash taken in {currency}", { currency: market.currency.code }),
        cash,
        gettext("Enter the full amount, not the difference."),
      ),
    ],
    values: () => ({ correction: { stop: Number(which.value), cashMinorUnits: minorUnitsOf(cash.value) } }),
    isCurrent: hasSameAmounts(job),
    refusals: { NOTHING_TO_CORRECT: gettext("This amount is already recorded.") },
  };
}

/**
 * Create the field for a ride's final fare, prefilled with what the rider paid in the car if that differs.
 * @param {About} about
 * @returns {Fields}
 */
export function correctedFare({ jobs: [job] }) {
  const cash = sum(job.stops.map(({ cashTaken }) => minorUnits(cashTaken?.fareMinorUnits)));
  const dueExpenses = (job.expenses ?? []).filter(({ afterEnd }) => !afterEnd);
  const paid = BigInt(cash - sum(dueExpenses.map((expense) => minorUnits(expense.minorUnits))));
  const isProposed = paid > 0n && paid !== minorUnits(job.fare.total.minorUnits);
  const fare = el("input", {
    ...amountAttributes(),
    required: true,
    autofocus: true,
    value: isProposed ? typedAmount(paid) : "",
  });
  return {
    controls: [
      field(
        gettext("Fare in {currency}", { currency: market.currency.code }),
        fare,
        gettext("Enter the full fare, excluding expenses and tips. The driver’s pay is adjusted proportionally."),
      ),
    ],
    values: () => ({ correction: { fareMinorUnits: minorUnitsOf(fare.value) } }),
    isCurrent: hasSameAmounts(job),
    refusals: { NOTHING_TO_CORRECT: gettext("This amount is already recorded.") },
  };
}

/**
 * Create the fields for an extra charge to the client, including the courier's share if they are paid per job.
 * @param {About} about
 * @returns {Fields}
 */
export function charge({ jobs: [job] }) {
  const amount = el("input", { ...amountAttributes(), required: true, autofocus: true });
  const pay = el("input", amountAttributes());
  return {
    controls: [
      field(amountLabel(), amount, gettext("Includes tax.")),
      job.assignTime && !job.paidByHour && field(gettext("Courier’s share (optional)"), pay),
    ],
    values: () => ({
      correction: { chargeMinorUnits: minorUnitsOf(amount.value), payMinorUnits: minorUnitsOf(pay.value) },
    }),
    isCurrent: hasSameAmounts(job),
  };
}

/** @returns {Fields} */
export function goodsPlace() {
  const where = placeField(gettext("Where are the goods? Leave blank if at the pickup"));
  return { controls: [where.control], values: () => ({ correction: { goodsPlace: where.place() } }) };
}

/**
 * Create the fields for a step that the courier has completed: the whole job, the pickup or the next intermediate stop.
 * @param {About} about
 * @returns {Fields}
 */
export function completion({ jobs: [job] }) {
  const next = job.stops.slice(1, -1).find(isOpen);
  const steps = [
    ["COMPLETED:0", gettext("The whole job")],
    isOpen(job.stops[0]) && ["PICKED_UP:0", gettext("The pickup")],
    next && [`COMPLETED:${next.stopId}`, stopName(next).line],
  ];
  const done = choice({}, steps.filter(Boolean));
  const meter = el("input", amountAttributes());
  const meterField = field(
    gettext("Amount on the taximeter, in {currency}", { currency: market.currency.code }),
    meter,
    gettext("Leave blank to keep the current fare."),
  );
  meterField.hidden = true;
  if (job.kind === "JOB_KIND_RIDE" && !job.hasAgreedFare) {
    ask("OversightService/GetPolicy")
      .then(({ policy }) => meterField.toggleAttribute("hidden", !policy.payments?.taximeter))
      .catch(() => meterField.removeAttribute("hidden")); // the server rejects an amount if taximeters are disabled
  }
  const cash = el("input", amountAttributes());
  const time = el("input", { type: "datetime-local" });
  return {
    controls: [
      field(gettext("What was completed?"), done),
      field(gettext("When?"), time, gettext("Leave blank to use the current time. No waiting pay or charges apply.")),
      meterField,
      field(
        gettext("Cash taken in {currency}", { currency: market.currency.code }),
        cash,
        gettext("Leave blank to use the amount due."),
      ),
    ],
    values: () => {
      const [step, stopId] = done.value.split(":");
      return {
        completion: {
          step: /** @type {api.Completion["step"]} */ (`PROGRESS_STEP_${step}`),
          stop: Number(stopId),
          ...(meter.value && { meterMinorUnits: minorUnitsOf(meter.value) }),
          ...(cash.value && { cashMinorUnits: minorUnitsOf(cash.value) }),
          ...(time.value && { occurredTime: isoTime(time.value) }),
        },
      };
    },
  };
}

/**
 * Create the field for when job intake resumes. It defaults to one hour from now.
 * @returns {Fields<api.PauseIntakeRequest>}
 */
export function pause() {
  const text = (secondsSinceEpoch) => localTime(secondsSinceEpoch).slice(0, 16);
  const until = el("input", {
    type: "datetime-local",
    required: true,
    min: text(market.time),
    value: text(market.time + 3600),
  });
  return {
    controls: [field(gettext("Until"), until, gettext("Up to 31 days. Existing jobs aren’t affected."))],
    values: () => ({ untilTime: isoTime(until.value) }),
  };
}

/**
 * Create the fields for the documents that the operator has checked. The form is prefilled with the courier's existing
 * documents and any others that the policy requires.
 * @param {About} about
 * @returns {Fields<api.AdmitCourierRequest>}
 */
export function documents({ admission, courier: { courierId } }) {
  const rows = el("div", { class: "stack" });
  const kindOf = (name) =>
    name
      .trim()
      .toLowerCase()
      .replaceAll(/[\s-]+/g, "_");

  function add({ kind = "", reference = "", expireTime = "" } = {}) {
    const row = el(
      "div",
      { class: "document fields" },
      field(gettext("Document"), el("input", { required: true, value: kind.replaceAll("_", " ") })),
      field(
        gettext("Reference number or file location"),
        el("input", { required: true, maxlength: 200, value: reference, autocomplete: "off" }),
      ),
      field(
        gettext("Valid until (optional)"),
        el("input", { type: "date", max: "2199-12-31", value: expireTime && localDate(epoch(expireTime)) }),
      ),
      button(gettext("Remove this document"), () => row.remove()),
    );
    rows.append(row);
  }

  async function addRequired() {
    const { policy } = await ask("OversightService/GetPolicy");
    const known = new Set((admission?.documents ?? []).map(({ kind }) => kind));
    for (const kind of policy.couriers?.admission?.documents ?? []) if (!known.has(kind)) add({ kind });
  }

  for (const courierDocument of admission?.documents ?? []) add(courierDocument);
  addRequired().catch(() => {}); // the server reports any missing documents anyway
  const read = (row) => {
    const [kind, reference, day] = [...row.querySelectorAll("input")].map(({ value }) => value);
    return { kind: kindOf(kind), reference: reference.trim(), ...(day && { expireTime: timestamp(typedDayEnd(day)) }) };
  };
  return {
    controls: [
      rows,
      button(gettext("Add a document"), () => {
        add();
        rows.lastElementChild.querySelector("input").focus();
      }),
    ],
    values: () => ({ documents: [...rows.children].map(read), clearDocuments: true }),
    isCurrent: async () =>
      JSON.stringify((await ask("CourierService/GetCourier", { courierId })).admission) === JSON.stringify(admission),
  };
}
