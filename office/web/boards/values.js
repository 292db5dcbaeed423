// Formats and displays the current values of the catalogue's measures.
import { badge, el, factList, openDialog } from "/assets/shared/elements.js";
import { inUnit, words } from "/assets/shared/formats.js";
import { gettext, pgettext, translatedName } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";

const FAMILIES = {
  monetisation: gettext("Monetisation"),
  qualification: gettext("Evaluation"),
  automation: gettext("Automation"),
  governmentality: gettext("Worker control"),
};

/** Return a translated description of the period that a measure covers. */
export const describePeriod = (measure) => pgettext("board", measure.period);

/** Return a measure's values by key. A single-valued measure uses the key "all". */
const byKey = (value) => (typeof value === "object" ? (value ?? {}) : { all: value });

/** Return {value, label, text} for one of a measure's values. */
export function readValue(measure, values, key) {
  const [label, unit] = Object.hasOwn(measure.parts, key) ? measure.parts[key] : [key, measure.unit];
  const value = byKey(values)[key];
  return { value, label: translatedName(label), text: inUnit(value, unit, market.currency) };
}

function describeMeasure(measure, values) {
  const parts = Object.keys(byKey(values)).map((key) => readValue(measure, values, key));
  return el(
    "article",
    { class: "measure stack" },
    el(
      "div",
      { class: "title" },
      el("h3", {}, words(measure.name), el("span", { class: "quiet" }, ` · ${describePeriod(measure)}`)),
      badge(FAMILIES[measure.family]),
    ),
    parts.length ? factList(parts.map(({ label, text }) => [label || gettext("whole market"), text])) : "–",
    el(
      "details",
      { class: "quiet" },
      el("summary", {}, gettext("Definition")),
      ...[measure.text, `Formula: ${measure.formula}`, `Source: ${measure.source}`].map((text) =>
        el("p", { lang: "en" }, text),
      ),
    ),
  );
}

/** Open a dialog that lists every value of the given measures. `measures` and `values` are keyed by slug. */
export function openMeasures(title, slugs, measures, values) {
  const hint = gettext("A dash means there’s no data yet, or the figure might cover fewer than ten people");
  openDialog(title, [
    el("p", { class: "quiet" }, hint),
    ...slugs.map((slug) => describeMeasure(measures[slug], values[slug])),
  ]);
}
