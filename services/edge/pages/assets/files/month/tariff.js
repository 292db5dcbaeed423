// A dialog in which an operator gives a client a tariff of their own.
import { typedAmount } from "/assets/month/amounts.js";
import { ask, loadMarket, requestId } from "/assets/shared/calls.js";
import { attempting, badge, button, el, errorLine, field, openDialog, toast } from "/assets/shared/elements.js";
import { seconds } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { AMOUNT, market, minorUnitsOf, money } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";

const RATES = {
  base: gettext("Per job"),
  perKm: gettext("Per kilometre"),
  perMinute: gettext("Per minute"),
  perStop: gettext("Per extra stop"),
  minimum: gettext("Minimum fare"),
  waitingPerMinute: gettext("Waiting, per minute"),
};
const KINDS = {
  JOB_KIND_RIDE: gettext("Own prices for rides"),
  JOB_KIND_DELIVERY: gettext("Own prices for deliveries"),
};

/** Open the tariff of a client. Throws if it cannot be read. */
export async function openTariff(clientId) {
  const [policy, { tariff }, { profile }] = await Promise.all([
    loadMarket(),
    ask("OperationsService/GetClientTariff", { clientId }),
    ask("PeopleService/GetProfile", { personId: clientId }),
  ]);
  const parts = policy.fares.map((usual) =>
    partOf(
      usual,
      tariff.fares?.find((own) => own.kind === usual.kind),
    ),
  );
  const error = errorLine();
  const reason = el("input", { required: true, maxlength: 400, value: gettext("Agreed with the client") });
  const save = attempting(error, async () => {
    await ask("OperationsService/SetClientTariff", {
      requestId: requestId(),
      operatorId: viewerId(),
      reason: reason.value,
      clientId,
      fares: parts.flatMap((part) => part.read()),
    });
    dialog.close();
    toast(gettext("The tariff is saved."));
  });
  const dialog = openDialog(
    gettext("Tariff of {name}", { name: profile?.displayName || clientId }),
    el(
      "form",
      { class: "month-tariff", onsubmit: save },
      el(
        "p",
        { class: "quiet" },
        gettext(
          "Prices are in {currency} and include tax. They apply to new jobs. Couriers get the pay of the policy.",
          { currency: market.currency.code },
        ),
      ),
      ...parts.map((part) => part.element),
      field(gettext("Reason"), reason, gettext("The client can read it.")),
      error,
      el(
        "div",
        { class: "buttons end" },
        tariff.version && badge(gettext("version {number}", { number: tariff.version })),
        button(gettext("Cancel"), () => dialog.close()),
        el("button", { class: "primary" }, gettext("Save")),
      ),
    ),
  );
}

/**
 * Create the fields of one kind of job. ``read()`` returns its Tariff in a list, which is empty if the policy's
 * applies.
 */
function partOf(usual, own) {
  const shown = own ?? usual;
  const inputs = Object.keys(RATES).map((name) => [
    name,
    el("input", { ...AMOUNT, required: true, value: typedAmount(shown[name]) }),
  ]);
  const free = el("input", {
    type: "number",
    min: 0,
    max: 1440,
    step: "any",
    required: true,
    value: seconds(shown.waitingFree) / 60,
  });
  const fields = el(
    "fieldset",
    { class: "fields", disabled: !own, "aria-label": KINDS[usual.kind] },
    ...inputs.map(([name, input]) =>
      field(RATES[name], input, gettext("Policy: {amount}", { amount: money(usual[name], market.currency) })),
    ),
    field(gettext("Free waiting"), free, gettext("In minutes")),
  );
  const isOwn = el("input", {
    type: "checkbox",
    checked: Boolean(own),
    onchange: () => {
      fields.disabled = !isOwn.checked;
    },
  });
  const read = () => ({
    kind: usual.kind,
    waitingFree: `${Math.round(free.value * 60)}s`,
    ...Object.fromEntries(inputs.map(([name, input]) => [name, minorUnitsOf(input.value)])),
  });
  return {
    element: el(
      "div",
      { class: "stack" },
      el("label", { class: "check" }, isOwn, el("strong", {}, KINDS[usual.kind])),
      fields,
    ),
    read: () => (isOwn.checked ? [read()] : []),
  };
}
