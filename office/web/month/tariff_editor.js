// The editor for one tariff, with example prices that the server computes as the fields change.
import { typedAmount } from "/assets/month/amounts.js";
import { ask } from "/assets/shared/calls.js";
import { button, choice, el, field, iconButton, table } from "/assets/shared/elements.js";
import { distance, minutes, seconds } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnitsOf, money } from "/assets/shared/money.js";

const PAUSE_MS = 250;
const DELIVERY = "JOB_KIND_DELIVERY";

// Field types. Each defines how to create a control for a value, and how to parse the control's text.
const numberInput = (value, max, step) => el("input", { type: "number", min: 0, max, step, required: true, value });
const MONEY = {
  create: (value) => el("input", { ...amountAttributes(), required: true, value: typedAmount(value) }),
  read: minorUnitsOf,
};
const COUNT = { create: (value = 0) => numberInput(value, 50_000, 1), read: Number };
const KM = { create: (value = 0) => numberInput(value / 1000, 10_000, "any"), read: (text) => Math.round(text * 1000) };
const MINUTES = {
  create: (value) => numberInput(seconds(value) / 60, 1440, "any"),
  read: (text) => (Number(text) ? `${Math.round(text * 60)}s` : undefined),
};
const zoneOf = (names) => ({
  create: (value = "") => {
    const options = [...new Set(["", ...names, value])].map((name) => [name, name || gettext("anywhere")]);
    return Object.assign(choice({}, options), { value });
  },
  read: String,
});

const OF_TRIP = [
  ["base", gettext("Per job"), MONEY],
  ["perKm", gettext("Per kilometre"), MONEY],
  ["perMinute", gettext("Per minute"), MONEY],
  ["perStop", gettext("Per extra stop"), MONEY],
  ["minimum", gettext("Minimum"), MONEY],
  ["waitingPerMinute", gettext("Waiting, per minute"), MONEY],
  ["waitingFree", gettext("Free waiting (minutes)"), MINUTES],
  ["urgent", gettext("Per urgent job"), MONEY],
  ["urgentWithin", gettext("Urgent if due within (minutes)"), MINUTES],
];
const OF_LOAD = [
  ["perParcel", gettext("Per extra parcel"), MONEY],
  ["includedParcels", gettext("Parcels included"), COUNT],
  ["perKg", gettext("Per extra kg"), MONEY],
  ["includedKg", gettext("Kilograms included"), COUNT],
];
const ADDS = ["amount", gettext("Adds"), MONEY];
const FLAT = {
  create: (isFlat) => {
    const options = [
      ["", gettext("Surcharge")],
      ["flat", gettext("Flat price")],
    ];
    return Object.assign(choice({}, options), { value: isFlat ? "flat" : "" });
  },
  read: Boolean,
};

/** Create the fields for a record. Each of `columns` is [name, label, type]. `usual` has amounts to show as hints. */
function fieldsOf(columns, record, usual) {
  const controls = columns.map(([name, , type]) => type.create(record[name]));
  const hint = (name) => gettext("Policy: {amount}", { amount: money(usual[name], market.currency) });
  return {
    elements: columns.map(([name, label, type], index) =>
      field(label, controls[index], usual && type === MONEY && hint(name)),
    ),
    read: () => Object.fromEntries(columns.map(([name, , type], index) => [name, type.read(controls[index].value)])),
  };
}

/** Create an editable list of records, with buttons to add and remove rows. */
function listOf(label, hint, columns, records, changed) {
  const rows = new Set();
  const add = (record) => {
    const row = fieldsOf(columns, record);
    const remove = iconButton("close", gettext("Remove this row"), () => {
      rows.delete(row);
      line.remove();
      more.focus();
      changed();
    });
    const line = el("div", { class: "tariff-row" }, ...row.elements, remove);
    rows.add(row);
    more.parentElement.before(line);
    return line;
  };
  const addEmpty = () => {
    add({}).querySelector("input, select").focus();
    changed();
  };
  const more = button(label, addEmpty, { icon: "add", class: "small" });
  const element = el("div", { class: "stack" }, el("p", { class: "quiet" }, hint), el("div", {}, more));
  for (const record of records ?? []) add(record);
  return { element, read: () => [...rows].map((row) => row.read()) };
}

/**
 * Return [description, ExampleJob] pairs that illustrate each component of a tariff.
 * @param {api.Tariff} tariff
 */
function examplesOf({ kind, zonePrices, distanceBands, urgent }) {
  const trip = (metres, about, more) => {
    const tripS = Math.min(Math.round(metres / 250) * 60, 86_400); // 15 km/h
    return [
      [distance(metres), minutes(tripS), about].filter(Boolean).join(" · "),
      { metres, duration: `${tripS}s`, load: { parcels: Number(kind === DELIVERY) }, ...more },
    ];
  };
  const between = ({ fromZone, toZone }) =>
    trip(2000, [fromZone, toZone].map((name) => name || gettext("anywhere")).join(" → "), { fromZone, toZone });
  return [
    trip(2000),
    trip(Math.max(8000, ...distanceBands.map(({ fromMetres }) => fromMetres))),
    kind === DELIVERY && trip(2000, gettext("12 parcels, 90 kg"), { load: { parcels: 12, weightGrams: 90_000 } }),
    Number(urgent) && trip(2000, gettext("urgent"), { urgent: true }),
    ...zonePrices.slice(-2).map(between),
  ].filter(Boolean);
}

/** @param {api.Tariff} tariff */
async function pricedExamples(tariff) {
  if (Number(tariff.urgent) && !tariff.urgentWithin)
    throw new Error(gettext("Enter the time limit for urgent jobs, in minutes."));
  const examples = examplesOf(tariff);
  const { prices } = await ask("OperationsService/PreviewTariff", { tariff, examples: examples.map(([, job]) => job) });
  /**
   * @param {string} text
   * @param {api.PriceLine | api.Money} line
   */
  const row = (text, { minorUnits }) => [text, [money(minorUnits, market.currency), "number"]];
  return prices.map(({ lines, total }, index) =>
    table(
      gettext("Example: {job}", { job: examples[index][0] }),
      [gettext("line"), [gettext("amount"), "number"]],
      [...lines.map((line) => row(line.rule, line)), row(gettext("Total"), total)],
    ),
  );
}

/**
 * Create a tariff editor, whose `read()` returns the edited Tariff. `zones` lists the market's zone names. For a
 * client's custom tariff, `usual` is the tariff that it overrides.
 * @param {string} label
 * @param {api.Tariff} tariff
 */
export function tariffEditor(label, tariff, zones, usual = null) {
  let timer = 0;
  const examples = el("div", { class: "stack examples" });
  const show = async () => {
    const asked = timer;
    const content = element.querySelector(":invalid")
      ? [el("p", { class: "quiet" }, gettext("Examples appear when all fields are valid."))]
      : await pricedExamples(read()).catch((problem) => [el("p", { class: "notice warn" }, problem.message)]);
    if (asked === timer) examples.replaceChildren(...content);
  };
  const changed = () => {
    clearTimeout(timer);
    timer = setTimeout(show, PAUSE_MS);
  };
  const groups = (tariff.kind === DELIVERY ? [OF_TRIP, OF_LOAD] : [OF_TRIP]).map((columns) =>
    fieldsOf(columns, tariff, usual),
  );
  const bands = listOf(
    gettext("Add a distance band"),
    gettext("Only the highest band a trip reaches is added."),
    [["fromMetres", gettext("From km"), KM], ADDS],
    tariff.distanceBands,
    changed,
  );
  const byZone = listOf(
    gettext("Add a price by zone"),
    gettext("The first row that matches the pickup and drop-off applies. A flat price replaces the normal trip price."),
    [
      ["fromZone", gettext("From zone"), zoneOf(zones)],
      ["toZone", gettext("To zone"), zoneOf(zones)],
      ["flat", gettext("Price type"), FLAT],
      ["amount", gettext("Amount"), MONEY],
    ],
    tariff.zonePrices,
    changed,
  );
  const read = () =>
    Object.assign(
      { ...tariff, distanceBands: bands.read(), zonePrices: byZone.read() },
      ...groups.map((group) => group.read()),
    );
  const rates = groups.map(({ elements }) => el("div", { class: "fields" }, ...elements));
  const entries = el("div", { class: "stack" }, ...rates, bands.element, zones.length > 0 && byZone.element);
  const element = el("fieldset", { class: "tariff-editor", "aria-label": label, oninput: changed }, entries, examples);
  changed();
  return { element, read };
}
