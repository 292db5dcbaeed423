// Column mapping for an imported file, and the display of the values that the server parsed from each row.
import { AMOUNTS } from "/assets/shared/amounts.js";
import { choice, el, field } from "/assets/shared/elements.js";
import { shortTime } from "/assets/shared/formats.js";
import { gettext, language } from "/assets/shared/language.js";
import { market, minorUnits, money } from "/assets/shared/money.js";
import { bookedTimeOf } from "/assets/shared/stops.js";

// The load amounts that are whole numbers. Their columns are named after their fields.
const COUNTS = AMOUNTS.filter(({ unit }) => unit === 1);
const NAMES = {
  "": gettext("Do not import"),
  reference: gettext("Reference"),
  address: gettext("Address"),
  address_2: gettext("Address line 2"),
  house_number: gettext("House number"),
  postcode: gettext("Postcode"),
  city: gettext("City"),
  latitude: gettext("Latitude"),
  longitude: gettext("Longitude"),
  pickup: gettext("Pickup"),
  contact: gettext("Recipient"),
  first_name: gettext("First name"),
  phone: gettext("Phone"),
  notes: gettext("Notes"),
  date: gettext("Date"),
  pickup_after: gettext("Pickup from"),
  pickup_before: gettext("Pickup by"),
  pickup_window: gettext("Pickup window"),
  deliver_after: gettext("Deliver from"),
  deliver_before: gettext("Deliver by"),
  window: gettext("Time window"),
  ...Object.fromEntries(COUNTS.map(({ name, label }) => [name, label])),
  weight: gettext("Weight"),
  goods: gettext("Goods"),
  items: gettext("Items"),
  quantity: gettext("Item quantity"),
  cash: gettext("Cash to collect"),
  proof: gettext("Proof"),
  client: gettext("Paying client"),
};
const kilograms = new Intl.NumberFormat(language, { style: "unit", unit: "kilogram" });

/** Lets the user map each column to a field. `chosen` lists their choices, most recent last. */
export class ColumnChoices {
  chosen = [];
  #fields = el("div", { class: "meanings" });
  #advice = el("p", { class: "notice warn" });
  element = el(
    "details",
    { hidden: true },
    el("summary", {}, gettext("Match your columns")),
    this.#advice,
    this.#fields,
  );

  /** `hasClients` is whether a column can specify the client. `changed()` is called after each choice. */
  constructor(hasClients, changed) {
    this.options = Object.entries(NAMES).filter(([key]) => hasClients || key !== "client");
    this.changed = changed;
  }

  /** Clear the choices when the client changes. */
  reset() {
    this.chosen = [];
    this.show({});
  }

  /** Clear the choices for unnamed columns, which could mean something else in the next file. */
  nextFile() {
    this.chosen = this.chosen.filter(({ heading }) => !/^#\d+$/.test(heading));
  }

  /**
   * Show a response's columns: guessed ones first, then unknown ones. If they are unchanged, fields keep their focus.
   * @param {api.ImportJobsResponse} response
   */
  show({ columns = [], ignoredColumns = [], guessedColumns = [] }) {
    const guessed = columns.filter(({ column }) => guessedColumns.includes(column)).map(({ heading }) => heading);
    this.#advice.textContent = guessed.length
      ? gettext("Check that these columns are matched correctly: {names}", { names: guessed.join(", ") })
      : "";
    const meanings = new Map([...guessed, ...ignoredColumns].map((heading) => [heading, ""]));
    for (const { heading, column } of columns) meanings.set(heading, column);
    const selects = () => [...this.#fields.querySelectorAll("select")];
    if (selects().length !== meanings.size || selects().some(({ name }) => !meanings.has(name)))
      this.#fields.replaceChildren(...[...meanings.keys()].map((heading) => this.#field(heading)));
    for (const select of selects()) select.value = meanings.get(select.name);
    this.element.hidden = !meanings.size;
    const hasAddress = columns.some(({ column }) => ["address", "latitude"].includes(column));
    if (guessed.length || (meanings.size && !hasAddress)) this.element.open = true;
  }

  /** Map the column with this heading to a field. */
  choose(heading, column) {
    this.chosen = [...this.chosen.filter((meaning) => meaning.heading !== heading), { heading, column }];
    this.changed();
  }

  #field(heading) {
    const onchange = ({ target }) => this.choose(heading, target.value);
    return field(heading, choice({ name: heading, onchange }, this.options));
  }
}

/**
 * Create a line for each of a row's parsed times and amounts, and for its client unless that is `usualClientId`.
 * @param {api.ImportedRow} row
 */
export function understood({ spec, clientId, clientName }, usualClientId) {
  const { load = {}, collectMinorUnits } = spec;
  const values = {
    client: clientId !== usualClientId && (clientName ?? clientId),
    pickup_after: bookedTimeOf(spec) ? shortTime(spec.pickupAfter) : gettext("now"),
    pickup_before: shortTime(spec.pickupBefore),
    deliver_after: shortTime(spec.dropoffAfter),
    deliver_before: shortTime(spec.dropoffBefore),
    cash: collectMinorUnits && money(minorUnits(collectMinorUnits), market.currency),
    ...Object.fromEntries(COUNTS.map(({ name }) => [name, load[name]])),
    weight: load.weightGrams && kilograms.format(load.weightGrams / 1000),
    items: spec.content?.items?.map(({ title, quantity }) => `${quantity} × ${title}`).join(", "),
  };
  const lines = Object.entries(values)
    .filter(([, value]) => value)
    .map(([key, value]) => el("div", {}, el("span", { class: "quiet" }, NAMES[key]), ` ${value}`));
  return el("div", { class: "understood" }, ...lines);
}

/**
 * Create a line that shows a job's current value and the new value from its row.
 * @param {api.RowDifference} difference
 */
export function differenceLine({ field: key, old, new: updated }) {
  const format = (text) => {
    if (!text) return "–";
    if (key === "cash") return money(minorUnits(text), market.currency);
    if (key === "weight") return kilograms.format(text / 1000);
    return /_(after|before)$/.test(key) ? shortTime(text) : text;
  };
  return el("div", {}, el("span", { class: "quiet" }, NAMES[key]), ` ${format(old)} → ${format(updated)}`);
}
