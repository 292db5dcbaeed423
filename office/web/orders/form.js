// The order form, used by operators and clients. It shows the price before placing or changing a job.

import { typedAmount } from "/assets/month/amounts.js";
import { changeSentence, JobEdit, linkNotice, linkWarning, orderOf } from "/assets/orders/edit.js";
import {
  AddressField,
  ClassChoice,
  ClientField,
  DELIVERY,
  goodsChoice,
  kindChoice,
  sentenceOf,
  suggestDetails,
  violationsOf,
} from "/assets/orders/fields.js";
import { dateName, Repeat } from "/assets/orders/repeat.js";
import { clockOf, dayOf, moveTime, resolveTimes, TIMES } from "/assets/orders/times.js";
import { describeClass, priceLabel, RIDE, wordsOf } from "/assets/orders/words.js";
import { AMOUNTS, amountsOf } from "/assets/shared/amounts.js";
import { ask, loadMarket, requestId } from "/assets/shared/calls.js";
import {
  attempting,
  badge,
  button,
  choice,
  copyField,
  el,
  errorLine,
  factList,
  field,
  iconButton,
  markChosen,
  openDialog,
  PHONE,
  toast,
} from "/assets/shared/elements.js";
import {
  addDays,
  distance,
  epoch,
  localDate,
  minutes,
  placeName,
  seconds,
  shortTime,
  timestamp,
  typedTime,
} from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { lineOf, StreetMap, stopClass } from "/assets/shared/map.js";
import { amountAttributes, market, minorUnitsOf, money, moneyOf } from "/assets/shared/money.js";
import { bookedTimeOf, dropoffOf, duePickupOf, stopName } from "/assets/shared/stops.js";
import { write } from "/assets/shared/writes.js";

const MAX_STOPS = 8;
const PAUSE_MS = 250;

/**
 * Open the order form for the client `clientId`, which an operator can change. `onPlaced(job)` is called for each
 * placed job, or without a job for a series. `like` is a job to order again.
 * @param {{ clientId?: string, onPlaced?: (job?: api.Job) => unknown, like?: api.Job }} options
 */
export async function openOrderForm({ clientId = "", onPlaced = () => {}, like = null } = {}) {
  try {
    const policy = await loadMarket();
    await new OrderForm(policy, clientId, (job, quote) => {
      onPlaced(job);
      if (job) showPlaced(job, quote, policy, () => openOrderForm({ clientId, onPlaced }));
    }).open(like && orderOf(like, true));
  } catch (problem) {
    toast(problem.message);
  }
}

/**
 * Open the form to edit a job. `onChanged()` is called once the change has been applied or requested. `propose` can
 * change the order that the form starts with.
 * @param {(order: Partial<api.JobSpec>) => Partial<api.JobSpec>} propose
 */
export async function openEditForm(jobId, onChanged, propose = (order) => order) {
  const changed = (job, { change }) => {
    onChanged();
    const updated = [gettext("Job #{number} updated.", { number: job.number }), change.replacesLink && linkNotice(job)];
    toast(changeSentence(job) ?? updated.filter(Boolean).join(" "));
  };
  try {
    const [policy, { job }] = await Promise.all([loadMarket(), ask("JobService/GetJob", { jobId })]);
    await new OrderForm(policy, job.clientId, changed, new JobEdit(job)).open(propose(orderOf(job, false)));
  } catch (problem) {
    toast(problem.message);
  }
}

/**
 * Open the form to edit a series. `onChanged()` is called once the change has been saved.
 * @param {api.JobSeries} series
 */
export async function openSeriesForm(series, onChanged) {
  const form = new OrderForm(await loadMarket(), series.clientId, onChanged, null, series);
  await form.open({ content: {}, stops: [], ...series.spec });
}

/**
 * Create a field that shows a job's tracking link once it has loaded.
 * @param {api.Job} job
 */
export function trackingField(job) {
  const { jobId, kind } = job;
  const holder = el("div", { class: "stack" }, linkNotice(job) && el("p", { class: "notice warn" }, linkNotice(job)));
  ask("JobService/GetTrackingLink", { jobId })
    .then(
      ({ link }) => copyField(gettext("Tracking link"), link, wordsOf(kind).link),
      (problem) => el("p", { class: "quiet" }, problem.message),
    )
    .then((made) => holder.append(made));
  return holder;
}

/**
 * Return a warning if no courier is expected for a new job, or if it could expire before one is free.
 * @param {api.Job} job
 * @param {api.Quote} quote
 * @param {api.Policy} policy
 */
function fleetWarning(job, quote, policy) {
  if (quote.shortage) return wordsOf(job.kind)[quote.shortage];
  if (job.kind !== RIDE || !quote.expectedPickupTime) return "";

  const expires = epoch(duePickupOf(job)) + seconds(policy.jobs.maxWait);
  if (epoch(quote.expectedPickupTime) <= expires) return "";
  return gettext("This ride expires at {time} unless a driver is assigned.", { time: shortTime(timestamp(expires)) });
}

/**
 * @param {api.Job} job
 * @param {api.Quote} quote
 */
function showPlaced(job, quote, policy, another) {
  const words = wordsOf(job.kind);
  const warning = fleetWarning(job, quote, policy);
  const arrival = quote.arrival?.medianTime;
  const isLate = arrival && job.promiseTime && epoch(arrival) > epoch(job.promiseTime);
  const remarks = [isLate && words.arrival(shortTime(arrival)), warning].filter(Boolean);
  const dialog = openDialog(
    words.isPlaced(job.number),
    [
      el("ol", { class: "steps" }, ...job.stops.map((stop) => el("li", {}, stopName(stop).line))),
      factList([
        [priceLabel(job, policy), moneyOf(job.fare.total)],
        [gettext("Class"), describeClass(job)],
        [gettext("Pickup at"), job.kind === RIDE && duePickupOf(job) !== job.placeTime && shortTime(duePickupOf(job))],
        [words.promise, !remarks.length && shortTime(job.promiseTime)],
        [words.code, dropoffOf(job).code],
      ]),
      ...remarks.map((remark) => el("p", {}, el("strong", {}, remark))),
      trackingField(job),
      el(
        "div",
        { class: "buttons end" },
        button(gettext("Another order"), () => {
          dialog.close();
          another();
        }),
        button(gettext("Done"), () => dialog.close(), { class: "primary", autofocus: true }),
      ),
    ],
    "narrow",
  );
}

const text = (input) => input.value.trim() || undefined;
const isShown = (input) => input?.isConnected && !input.closest("[hidden]");
const contactAt = (kind) => (kind === DELIVERY ? "dropoff" : "pickup");
const contactInputs = () => ({
  contactName: el("input", { maxlength: 100, autocomplete: "off" }),
  phone: el("input", PHONE),
  instructions: el("input", { maxlength: 1000, autocomplete: "off" }),
});
const withContact = (details, { contactName, phone, instructions }) => ({
  ...details,
  contactName: text(contactName),
  phone: text(phone),
  instructions: text(instructions),
});

const fields = (...rows) => el("div", { class: "fields" }, ...rows.map(([label, control]) => field(label, control)));
const folded = (summary, ...content) =>
  el("details", {}, el("summary", {}, summary), el("div", { class: "stack" }, ...content));

class OrderForm {
  // The address fields in trip order, and the field that a click on the map fills in.
  #stops = [];
  #aimed = null;
  #map = null;
  #dialog = null;
  #timer = 0;
  // The last price shown to the user, and the quote that is being accepted. A retry accepts the same quote.
  #priced = null;
  #placing = null;
  #pickupIsUsual = false;
  #keepsContact = false;
  // The job kind whose fields are currently shown.
  #shownKind = "";

  // The initial order and its day. Any parts that the form has no field for are preserved.
  /** @type {Partial<api.JobSpec>} */
  #order = {};
  #day = "";

  /** `edit` is a JobEdit if the form is editing a job. `series` is the series being edited, if any. */
  constructor(policy, clientId, placed, edit = null, series = null) {
    const input = (attributes) => el("input", attributes);
    const time = () => input({ type: "time" });
    const changed = () => this.#changed();
    const today = localDate(market.time);
    this.policy = policy;
    this.placed = placed;
    this.edit = edit;
    this.repeat = new Repeat(series, changed);
    this.submit = el("button", { class: "primary" });
    edit?.waive.addEventListener("change", changed);
    this.client = new ClientField(clientId, () => this.#clientChanged());
    const kinds = kindChoice(policy);
    this.kind = kinds.select;
    this.kindField = kinds.element;
    this.fareClass = new ClassChoice();
    this.pickup = this.#addressField(gettext("Pickup"));
    this.dropoff = this.#addressField(gettext("Drop-off"));
    this.#stops = [this.pickup, this.dropoff];
    this.remember = input({ type: "checkbox" });
    this.sender = contactInputs();
    this.inputs = {
      ...contactInputs(),
      day: input({ type: "date", value: today, min: today, max: "2199-12-31", required: true }),
      pickupAfter: time(),
      pickupBefore: time(),
      dropoffAfter: time(),
      dropoffBefore: time(),
      reference: input({ maxlength: 64, autocomplete: "off" }),
      collectMinorUnits: input(amountAttributes()),
      agreedFareMinorUnits: input(amountAttributes()),
      goods: goodsChoice(gettext("Default")),
      proof: choice({}, [
        ["", gettext("none")],
        ["PROOF_KIND_CODE", gettext("code")],
        ["PROOF_KIND_PHOTO", gettext("photo")],
        ["PROOF_KIND_SIGNATURE", gettext("signature")],
      ]),
    };
    this.dates = Object.fromEntries(TIMES.map((name) => [name, el("small", { role: "status" })]));
    this.amounts = Object.fromEntries(
      AMOUNTS.map(({ name, unit, max }) => [name, input({ type: "number", min: 0, max, step: 1 / unit })]),
    );
    // For rides, selects which of TIMES is booked. Empty means now.
    this.when = choice({ onchange: () => this.#whenChanged() }, [
      ["", gettext("Now")],
      ["pickupAfter", gettext("Set pickup time")],
      ["dropoffBefore", gettext("Set arrival time")],
    ]);
    this.payment = choice({}, [
      ["account", gettext("On account")],
      ["car", gettext("In the car")],
    ]);
    this.takesCash = policy.payments?.mostCashMinorUnits !== "0";
    if (this.takesCash && policy.payments?.ridesPaidInCar) this.payment.value = "car";
    this.agreedFare = field(
      gettext("Agreed price (optional)"),
      this.inputs.agreedFareMinorUnits,
      gettext("Replaces any discount. The courier’s pay changes with it."),
    );
    this.ofKind = el("div", { class: "stack" });
    this.addStop = button(gettext("Add a stop"), () => this.#addStop(), { icon: "add", class: "plain small" });
    this.rememberLine = el(
      "label",
      { class: "check quiet", hidden: true },
      this.remember,
      gettext("Save as default pickup"),
    );
    this.price = el("div", { class: "price", role: "status" });
    this.lines = el("p", { class: "quiet price-lines" });
    this.error = errorLine();
    this.hint = el("p", { class: "quiet" });
    this.canvas = el("div", { class: "map" });
    for (const control of [this.kind, this.fareClass.select, this.payment, ...this.#controls()])
      control.addEventListener("change", changed);
    // Also reprice on "input". "change" fires only on the next tap, and the new price would move the button mid-tap.
    for (const amount of [...Object.values(this.amounts), this.inputs.agreedFareMinorUnits])
      amount.addEventListener("input", changed);
  }

  /** Create the column that contains all the inputs. */
  #entries() {
    this.pickup.element.append(this.rememberLine);
    return el(
      "div",
      { class: "stack entries" },
      el(
        "div",
        { class: "who", hidden: Boolean(this.edit ?? this.repeat.series) },
        this.client.element,
        this.kindField,
      ),
      this.pickup.element,
      this.dropoff.element,
      el("div", {}, this.addStop),
      this.ofKind,
      this.agreedFare,
    );
  }

  #controls() {
    return [...Object.values(this.inputs), ...Object.values(this.sender), ...Object.values(this.amounts)];
  }

  #amountRows() {
    return amountsOf(this.#kind).map(({ name, label }) => [label, this.amounts[name]]);
  }

  get #kind() {
    return /** @type {api.JobKind} */ (this.kind.value);
  }

  /** Show the fields and labels for the selected job kind. */
  #showKind() {
    const { inputs } = this;
    const words = wordsOf(this.#kind);
    const contact = [
      fields([words.contact, inputs.contactName], [gettext("Phone"), inputs.phone]),
      field(words.notes, inputs.instructions),
    ];
    this.#shownKind = this.#kind;
    this.pickup.input.labels[0].textContent = words.pickup;
    this.dropoff.input.labels[0].textContent = words.dropoff;
    inputs.instructions.placeholder = words.notesExample;
    const parts = this.#kind === RIDE ? this.#rideFields(contact) : this.#deliveryFields(contact);
    this.fareClass.show(this.policy.fares, this.#kind, this.#order);
    this.ofKind.replaceChildren(this.fareClass.element, ...parts.filter(Boolean));
    this.when.value = ["pickupAfter", "dropoffBefore"].find((name) => inputs[name].value) ?? "";
  }

  #deliveryFields(contact) {
    const { inputs, sender } = this;
    return [
      ...contact,
      field(gettext("Goods"), inputs.goods),
      folded(
        gettext("Pickup contact and notes"),
        fields([gettext("Sender"), sender.contactName], [gettext("Sender’s phone"), sender.phone]),
        field(gettext("Pickup notes"), sender.instructions),
      ),
      folded(
        gettext("Schedule for later"),
        fields([gettext("Day"), inputs.day]),
        fields([gettext("Pickup from"), inputs.pickupAfter], [gettext("Pickup by"), inputs.pickupBefore]),
        fields([gettext("Deliver from"), inputs.dropoffAfter], [gettext("Deliver by"), inputs.dropoffBefore]),
      ),
      !this.edit && this.repeat.element,
      folded(
        gettext("Reference, load, cash and proof"),
        fields([gettext("Reference"), inputs.reference], ...this.#amountRows()),
        fields([gettext("Cash to collect"), inputs.collectMinorUnits], [gettext("Proof of delivery"), inputs.proof]),
      ),
    ];
  }

  #rideFields(contact) {
    const { inputs } = this;
    return [
      field(gettext("When"), this.when),
      fields(
        [gettext("Day"), inputs.day],
        [gettext("Pickup at"), inputs.pickupAfter],
        [gettext("Latest pickup"), inputs.pickupBefore],
        [gettext("Earliest arrival"), inputs.dropoffAfter],
        [gettext("Arrive by"), inputs.dropoffBefore],
      ),
      fields(...this.#amountRows()),
      el(
        "small",
        { class: "quiet" },
        gettext("Count passengers travelling in a wheelchair under “Wheelchairs”, not “People”."),
      ),
      this.takesCash && field(gettext("Payment"), this.payment),
      ...contact,
      !this.edit && this.repeat.element,
    ];
  }

  /** Show a ride's booked time, plus any other times that were set through the API. */
  #showRideTimes() {
    const { inputs } = this;
    for (const name of TIMES) inputs[name].parentElement.hidden = name !== this.when.value && !inputs[name].value;
    inputs.day.closest(".fields").toggleAttribute(
      "hidden",
      TIMES.every((name) => inputs[name].parentElement.hidden),
    );
  }

  /** Show the date beside each time that is not on the order's day. */
  #showDates() {
    const times = this.inputs.day.validity.valid ? this.#times() : {};
    for (const [name, note] of Object.entries(this.dates)) {
      const day = times[name] && dayOf(times[name]);
      note.hidden = !day || day === this.#firstDay();
      note.textContent = note.hidden ? "" : dateName(day);
      this.inputs[name].after(note);
    }
  }

  #whenChanged() {
    const { inputs } = this;
    const clock = inputs.pickupAfter.value || inputs.dropoffBefore.value;
    for (const name of TIMES) inputs[name].value = name === this.when.value ? clock : "";
    if (!this.when.value) inputs.day.value = localDate(market.time);
    this.#changed();
  }

  /**
   * Fill in the form from an order.
   * @param {api.JobSpec} order
   */
  #fill(order) {
    const { inputs } = this;
    const { load = {}, collectMinorUnits: cash } = order;
    const start = bookedTimeOf(order);
    this.#order = order;
    this.#day = localDate(start ? epoch(start) : market.time);
    if (this.#day < inputs.day.min) inputs.day.min = this.#day;
    this.kind.value = order.kind;
    this.pickup.set(order.pickup);
    this.dropoff.set(order.dropoff);
    const values = {
      ...order,
      ...order.content[contactAt(order.kind)],
      ...Object.fromEntries(TIMES.map((name) => [name, clockOf(order[name])])),
      day: this.repeat.series ? this.repeat.firstDay : this.#day,
      ...Object.fromEntries(AMOUNTS.map(({ name, unit }) => [name, load[name] / unit])),
      collectMinorUnits: cash && typedAmount(cash),
    };
    const filled = Object.entries({ ...inputs, ...this.amounts }).filter(([name]) => values[name]);
    for (const [name, input] of filled) input.value = values[name];
    this.payment.value = order.paysCash ? "car" : "account";
    this.#showKind();
    for (const [name, input] of filled) if (name !== "day") input.closest("details")?.setAttribute("open", "");
    for (const [name, input] of Object.entries(this.sender)) {
      input.value = order.content.pickup?.[name] ?? "";
      if (input.value) input.closest("details")?.setAttribute("open", "");
    }
    for (const stop of order.stops) this.#addStop(stop);
  }

  /** Open the dialog. `order` is an optional JobSpec to prefill the form with. */
  async open(order) {
    const { submit } = this;
    const form = el(
      "form",
      { class: "order", novalidate: true, onsubmit: attempting(this.error, () => this.#place()) },
      this.#entries(),
      el("div", { class: "where" }, this.canvas, this.hint, this.lines, this.edit?.element),
      el("div", { class: "last" }, this.error, this.price, submit),
    );
    const title = this.edit ? gettext("Edit job #{number}", this.edit.job) : gettext("New order");
    this.#dialog = openDialog(this.repeat.series ? gettext("Edit recurring order") : title, form, "wide");
    if (order) {
      this.#fill(order);
      // A repeated delivery's contact belongs to its address, and is replaced with it. Any other contact stays.
      this.#keepsContact = Boolean(this.edit ?? this.repeat.series) || order.kind !== DELIVERY;
      this.#aimed = this.dropoff;
      submit.focus({ preventScroll: true });
    }
    this.#dialog.addEventListener("close", () => {
      clearTimeout(this.#timer);
      this.#map?.gl.remove();
      this.#map = null;
    });
    this.#changed();
    const [map, { geojson }] = await Promise.all([
      StreetMap.open(this.canvas, gettext("Order map")),
      ask("OversightService/GetZones"),
    ]);
    if (!this.#dialog.open) {
      map?.gl.remove();
      return;
    }
    this.#map = map;
    if (geojson) {
      map?.setZones(JSON.parse(geojson));
      map?.showAll();
    }
    map?.onClick((position) => this.#clicked(position));
    this.#draw();
  }

  // --- Places

  #addressField(label) {
    /** @type {AddressField & { ordered?: Partial<api.Stop>, notes?: HTMLInputElement }} */
    const stop = new AddressField(
      label,
      (details) => {
        suggestDetails(stop === this.dropoff ? this.inputs : { instructions: stop.notes }, details, this.#keepsContact);
        if (stop === this.pickup) this.#pickupIsUsual = false;
        this.#changed();
      },
      () => this.pickup.place?.position,
      () => this.client.profile?.personId,
    );
    stop.input.addEventListener("focus", () => this.#aim(stop));
    return stop;
  }

  #addStop(ordered = {}) {
    const stop = this.#addressField(gettext("Stop"));
    const remove = () => {
      this.#stops = this.#stops.filter((other) => other !== stop);
      stop.element.remove();
      this.dropoff.input.focus();
      this.#changed();
    };
    stop.ordered = ordered;
    stop.set(ordered.place ?? null);
    stop.notes = el("input", {
      value: ordered.details?.instructions,
      maxlength: 1000,
      "aria-label": gettext("Notes for this stop"),
      placeholder: gettext("Notes for this stop"),
    });
    stop.element.append(
      el("div", { class: "joined" }, stop.notes, iconButton("close", gettext("Remove this stop"), remove)),
    );
    this.#stops.splice(-1, 0, stop);
    this.dropoff.element.before(stop.element);
    stop.input.focus();
    this.#changed();
  }

  #clientChanged() {
    const { profile } = this.client;
    if (this.#pickupIsUsual || !this.pickup.input.value) {
      this.pickup.set(profile?.place ?? null);
      this.#pickupIsUsual = true;
    }
    // The profile may load while the user is already typing in another field, so don't steal the focus.
    const focused = document.activeElement;
    if (profile && (focused === this.client.input || !focused.matches("input, select, textarea")))
      [this.client.phone, ...this.#stops.map(({ input }) => input)]
        .find((input) => !input.value && input.checkVisibility())
        ?.focus();
    this.#changed();
  }

  #aim(stop) {
    this.#aimed = stop;
    this.hint.textContent = stop.isRough
      ? gettext("We found the street but not the building. Click the map to move the pin to the entrance.")
      : gettext("Click the map to fill in “{stop}”", { stop: stop.input.labels[0].textContent });
  }

  async #clicked(position) {
    const stop = this.#aimed;
    const label = stop.isRough ? stop.place.label : "";
    const place = { position, label };
    markChosen(stop.input);
    stop.set(place, stop.isRough);
    if (stop === this.pickup) this.#pickupIsUsual = false;
    this.#aimed = this.#stops.find((other) => !other.place) ?? stop;
    if (!label) {
      /** @type {api.ReverseGeocodeResponse} */
      const { address } = await ask("JobService/ReverseGeocode", { position }).catch(() => ({}));
      place.label = address?.place.label ?? "";
    }
    if (stop.place === place) {
      stop.set(place, stop.isRough);
      this.#changed(false);
    }
  }

  /** Show the places on the map. If `fit` is set, also fit the map to them. */
  #draw(fit = true) {
    const key = JSON.stringify(this.#stops.map(({ place }) => place?.position));
    const pinOf = ({ position }, index) => ({
      id: index,
      position,
      text: "ABCDEFGHIJ"[index],
      class: stopClass(index, this.#stops.length),
    });
    const pins = this.#stops.flatMap(({ place }, index) => (place ? [pinOf(place, index)] : []));
    if (!this.#map || key === this.drawn) return;
    this.drawn = key;
    this.#map.setPins(pins);
    this.#map.setLine([]);
    if (fit && pins.length) this.#map.fit(pins.map(({ position }) => position));
  }

  // --- Pricing

  #changed(fit = true) {
    if (!this.#dialog.open) return; // a profile or an address can arrive after the form has closed
    if (this.#kind !== this.#shownKind) this.#showKind();
    if (this.#kind === RIDE) this.#showRideTimes();
    this.#showDates();
    const usual = this.client.profile?.place;
    const once = this.edit ? gettext("Save changes") : gettext("Place order");
    const label = this.repeat.isOn ? gettext("Save recurring order") : once;
    if (this.submit.textContent !== label) this.submit.textContent = label; // a new text node would swallow a click
    const load = this.#load();
    for (const { name, unit } of amountsOf(this.#kind))
      this.amounts[name].placeholder = unit > 1 ? "" : String(load[name]);
    this.agreedFare.hidden = [this.client.element.hidden, this.edit].some(Boolean);
    this.addStop.hidden = this.#stops.length >= MAX_STOPS + 2;
    this.rememberLine.hidden =
      Boolean(this.edit) ||
      !this.client.profile ||
      !this.pickup.place ||
      placeName(usual) === placeName(this.pickup.place);
    this.#aim(this.#aimed ?? this.#stops.find(({ place }) => !place) ?? this.dropoff);
    this.#draw(fit);
    this.#reprice();
  }

  #reprice() {
    const request = this.#problems().length ? null : this.#request(Boolean(this.edit));
    if (request && JSON.stringify(request) === JSON.stringify(this.asked)) return;
    this.asked = request;
    clearTimeout(this.#timer);
    this.#showProblems([]);
    this.lines.textContent = "";
    this.price.replaceChildren(
      el(
        "span",
        { class: "quiet" },
        request ? gettext("Calculating the price…") : gettext("Fill in the order details to see the price."),
      ),
    );
    if (request) this.#timer = setTimeout(() => this.#quote(request), PAUSE_MS);
  }

  async #askPrice(request) {
    if (this.edit) return await this.edit.quote(request);
    return (await ask("JobService/QuoteJob", { requestId: requestId(), ...request })).quote;
  }

  async #quote(request) {
    try {
      const quote = await this.#askPrice(request);
      if (request !== this.asked) return;
      this.#showPrice(quote);
      if (this.edit) return;
      const route = await ask("JobService/GetJobRoute", { jobId: quote.quoteId }).catch(() => ({}));
      if (request === this.asked) this.#map?.setLine(lineOf(route));
    } catch (problem) {
      if (request === this.asked) {
        this.price.replaceChildren();
        // A series can start further ahead than a quote allows. Its first job is validated on saving instead.
        if (!this.repeat.isOn) this.#showProblems(this.#refused(problem));
      }
    }
  }

  /** @param {api.Quote & { notes?: string, change?: api.JobChange }} quote */
  #showPrice(quote) {
    const pickup =
      quote.expectedPickupTime && gettext("pickup around {time}", { time: shortTime(quote.expectedPickupTime) });
    const arrival = quote.arrival?.medianTime && wordsOf(this.#kind).arrival(shortTime(quote.arrival.medianTime));
    const surge = quote.fare.lines?.find(({ kind }) => kind === "PRICE_LINE_KIND_SURGE")?.minorUnits;
    const isAgreed = this.edit?.job.hasAgreedFare || this.#agreedMinorUnits();
    const remarks = [
      quote.shortage && wordsOf(this.#kind)[quote.shortage],
      quote.tripSource === "TRIP_SOURCE_OFF_MAP" && gettext("approximate (part of the trip is outside the map area)"),
      !isAgreed && surge && gettext("includes {amount} surge", { amount: money(surge, market.currency) }),
      !isAgreed &&
        this.#kind === RIDE &&
        this.policy.payments?.taximeter &&
        gettext("estimate (the final fare is metered)"),
    ];
    const price = moneyOf(quote.fare.total);
    this.lines.textContent = (quote.fare.lines ?? [])
      .map(({ rule, minorUnits }, index) => {
        const sign = index && !(Number(minorUnits) < 0) ? "+ " : "";
        return `${sign}${money(minorUnits, market.currency)} (${rule})`;
      })
      .join(" ");
    this.#priced = `${price} ${quote.notes ?? ""}`;
    this.price.replaceChildren(
      el("strong", {}, price),
      ...remarks.filter(Boolean).map((remark) => badge(remark, "warn")),
      el(
        "span",
        { class: "quiet" },
        [distance(Number(quote.tripDistanceMetres ?? 0)), minutes(seconds(quote.tripDuration)), pickup, arrival]
          .filter(Boolean)
          .join(" · "),
      ),
      [quote.notes, linkWarning(quote.change)].filter(Boolean).join(" "),
    );
  }

  /** Return the entered time of day that the market derives the pickup time from, if any. */
  #bookedClock() {
    const clocks = Object.fromEntries(TIMES.map((name) => [name, this.inputs[name].value || undefined]));
    return bookedTimeOf({ kind: this.#kind, ...clocks });
  }

  /** Return the selected day. For a series whose time on that day has already passed, return the next day. */
  #firstDay() {
    const { day } = this.inputs;
    const clock = this.#bookedClock();
    const hasPassed = this.repeat.isOn && day.value && clock && typedTime(`${day.value}T${clock}`) <= market.time;
    return hasPassed ? addDays(day.value, 1) : day.value;
  }

  /** Return the initial order, unless the user has switched to another kind of job. */
  get #keptOrder() {
    return this.#order.kind === this.#kind ? this.#order : {};
  }

  #times() {
    const clocks = Object.fromEntries(TIMES.map((name) => [name, this.inputs[name].value]));
    return resolveTimes({ day: this.#firstDay(), clocks }, { day: this.#day, order: this.#keptOrder }, market.time);
  }

  #agreedMinorUnits() {
    const amount = text(this.inputs.agreedFareMinorUnits);
    return amount && !this.agreedFare.hidden ? minorUnitsOf(amount) : undefined;
  }

  /** Return the entered load. A new order with no counts defaults to one person or one parcel. */
  #load() {
    const amounts = amountsOf(this.#kind);
    const load = Object.fromEntries(
      amounts.map(({ name, unit }) => [name, Math.round(Number(this.amounts[name].value) * unit)]),
    );
    const isOrdered = this.#keptOrder.load;
    if (!isOrdered && !amounts.some(({ name, unit }) => unit === 1 && load[name])) load[amounts[0].name] = 1;
    return load;
  }

  /**
   * Build the request from the client and job fields. `withTexts` adds the text fields, which don't affect the price
   * and would only bloat the log with every quote.
   * @returns {Partial<api.QuoteChangeRequest & api.QuoteJobRequest>}
   */
  #request(withTexts) {
    const { inputs } = this;
    const order = this.#keptOrder;
    /** @type {api.JobSpec} */
    const spec = {
      ...order,
      kind: this.#kind,
      pickup: this.pickup.place,
      dropoff: this.dropoff.place,
      stops: this.#stops.slice(1, -1).map(({ ordered, place, notes }) => ({
        ...ordered,
        place,
        after: moveTime(ordered.after, this.#day, this.#firstDay()),
        before: moveTime(ordered.before, this.#day, this.#firstDay()),
        details:
          withTexts && (ordered.details || text(notes)) ? { ...ordered.details, instructions: text(notes) } : undefined,
      })),
    };
    Object.assign(spec, this.#times(), this.fareClass.read());
    spec.load = { ...order.load, ...this.#load() };
    if (this.#kind === RIDE) spec.paysCash = this.payment.value === "car";
    else
      Object.assign(spec, {
        collectMinorUnits: minorUnitsOf(inputs.collectMinorUnits.value),
        goods: inputs.goods.value,
        proof: text(inputs.proof),
      });
    const content = { ...order.content };
    content[contactAt(spec.kind)] = withContact(content[contactAt(spec.kind)], inputs);
    const hasSender = content.pickup || Object.values(this.sender).some(text);
    if (spec.kind === DELIVERY && hasSender) content.pickup = withContact(content.pickup, this.sender);
    if (withTexts) Object.assign(spec, { reference: text(inputs.reference), content });
    return {
      clientId: this.client.profile.personId,
      spec,
      waiveHigherFare: this.edit?.waive.checked,
      agreedFareMinorUnits: this.#agreedMinorUnits(),
    };
  }

  // --- Errors

  /** Return [control, message] for everything that the user must fix before the server can validate the order. */
  #problems() {
    const { inputs } = this;
    const isLater = inputs.day.value > localDate(market.time);
    const isRide = this.#kind === RIDE;
    const booked = isRide && inputs[this.when.value];
    const start = isRide ? booked || this.when : inputs.pickupAfter;
    const agreed = inputs.agreedFareMinorUnits;
    return [
      !this.client.profile && [this.client.input, gettext("Choose a client from the list.")],
      ...this.#stops.map(
        ({ place, input }) => !place && [input, gettext("Choose an address from the list, or click the map.")],
      ),
      this.repeat.isOn && !this.#bookedClock() && [start, gettext("Enter a time for the recurring order.")],
      isLater && !booked && !this.repeat.isOn && !this.#bookedClock() && [start, sentenceOf("NO_START")],
      booked && !booked.value && !this.repeat.isOn && [booked, gettext("Enter a time.")],
      agreed.value &&
        this.repeat.isOn && [
          agreed,
          gettext("Recurring orders follow the tariff. Clear the agreed price, or give the client custom prices."),
        ],
      agreed.value && !/[1-9]/.test(agreed.value) && [agreed, gettext("Enter an amount above 0.")],
      ...[this.client.phone, this.repeat.until, ...this.#controls()].map(
        (input) => !input.validity.valid && isShown(input) && [input, input.title || input.validationMessage],
      ),
    ].filter(Boolean);
  }

  /** Return [control, message] for each violation in a failed RPC. */
  #refused(problem) {
    return violationsOf(problem).map(([path, sentence]) => {
      const [, first, index] = path.match(/^spec\.(\w+)(?:\[(\d+)\])?/) ?? [];
      const last = path
        .split(".")
        .at(-1)
        .replace(/_(\w)/g, (_, letter) => letter.toUpperCase());
      const stop = { pickup: this.pickup, dropoff: this.dropoff, stops: this.#stops[Number(index) + 1] }[first];
      const amount = first === "load" && (this.amounts[last] ?? this.amounts[amountsOf(this.#kind)[0].name]);
      const inputs = this.#kind === DELIVERY && path.startsWith("spec.content.pickup.") ? this.sender : this.inputs;
      const control = stop?.input ?? (amount || inputs[last]);
      return [isShown(control) ? control : undefined, sentence];
    });
  }

  #showProblems(problems) {
    for (const old of this.#dialog.querySelectorAll(".field > .error")) old.remove();
    for (const control of this.#dialog.querySelectorAll("[aria-invalid]"))
      for (const name of ["aria-invalid", "aria-describedby"]) control.removeAttribute(name);
    this.error.textContent = problems
      .filter(([control]) => !control)
      .map(([, sentence]) => sentence)
      .join(" ");
    for (const [control, sentence] of problems.filter(([input]) => input)) {
      control
        .closest(".field")
        .append(el("small", { class: "error", role: "alert", id: `${control.id}-error` }, sentence));
      control.setAttribute("aria-invalid", true);
      control.setAttribute("aria-describedby", `${control.id}-error`);
      control.closest("details")?.setAttribute("open", "");
    }
  }

  // --- Placing

  async #place() {
    let problems = this.#problems();
    try {
      if (!problems.length) await (this.repeat.isOn ? this.#saveSeries() : this.#placeAtShownPrice());
    } catch (problem) {
      if (problem.status) this.#placing = null; // the server has rejected the quote
      problems = this.#refused(problem);
    }
    if (!this.#dialog.open) return;
    this.#showProblems(problems);
    problems[0]?.[0]?.focus();
  }

  #saveClient() {
    return this.client.save(this.remember.checked && !this.rememberLine.hidden ? this.pickup.place : undefined);
  }

  async #saveSeries() {
    await this.#saveClient();
    await this.repeat.save(this.#request(true), this.submit.form);
    this.#dialog.close();
    toast(gettext("Recurring order saved."));
    this.placed();
  }

  async #placeAtShownPrice() {
    const request = this.#request(true);
    const key = JSON.stringify(request);
    const displayedPrice = this.#priced;
    if (this.edit) clearTimeout(this.#timer); // a later quote would supersede the one below
    if (this.#placing?.key !== key) {
      const quote = await this.#askPrice(request);
      this.#showPrice(quote);
      this.#placing = { key, quote };
      const price = moneyOf(quote.fare.total);
      if (this.#priced !== displayedPrice)
        throw new Error(
          this.edit
            ? gettext("The price is {price}. Save again to accept it.", { price })
            : gettext("The price is {price}. Place the order to accept it.", { price }),
        );
    }
    await this.#saveClient();
    const { quote } = this.#placing;
    const { job } = await (this.edit?.accept(quote, this.submit.form) ??
      write("JobService/PlaceJob", { clientId: request.clientId, quoteId: quote.quoteId }, this.submit.form));
    this.#dialog.close();
    this.placed(job, quote);
  }
}
