// Dashboard panels: numbers, line charts, stacked charts and alerts.

import { drawLines, seriesColour } from "/assets/boards/lines.js";
import { describePeriod, readValue } from "/assets/boards/values.js";
import { badge, el } from "/assets/shared/elements.js";
import { capital, inUnit, minutes, share, span } from "/assets/shared/formats.js";
import { gettext, locale, pgettext } from "/assets/shared/language.js";
import { market, money } from "/assets/shared/money.js";

const digits = new Intl.NumberFormat(locale, { maximumSignificantDigits: 3 });
const whole = new Intl.NumberFormat(locale, { maximumFractionDigits: 0 });
const megabytes = new Intl.NumberFormat(locale, { style: "unit", unit: "megabyte", maximumFractionDigits: 0 });
const rounded = (value) => (Math.abs(value) < 10 ? digits : whole).format(value);

// Formatters for the units defined in services/metrics/boards/parts.py.
const FORMATS = {
  short: rounded,
  none: rounded,
  percentunit: share,
  s: (value) => (value && Math.abs(value) < 1 ? `${rounded(1000 * value)} ms` : span(value)),
  bytes: (value) => megabytes.format(value / 1e6),
  "suffix:per hour": (value) => `${rounded(value)}/h`,
  reqps: (value) => `${rounded(value)}/s`,
  "suffix:stars": (value) => inUnit(value, "stars"),
  "suffix:×": (value) => inUnit(value, "factor"),
  locale: (value, isTick) => `${money(value * 10 ** market.currency.digits, market.currency, isTick)}/h`,
};

const translate = (text) => pgettext("board", text);
const note = (text) => el("p", { class: "quiet nothing" }, text);

/** Render rows of {legend, value, text}. A value beyond the panel's limit is shown in red, with a badge. */
function listNumbers({ limit, unit }, rows) {
  const items = rows.map(({ legend, value, text }) => {
    const isBad = limit && value != null && value < limit.value === limit.below;
    return el(
      "li",
      {},
      el("strong", { class: isBad ? "error" : null }, text),
      legend && el("span", { class: "quiet" }, translate(legend)),
      isBad ? badge(gettext("limit: {value}", { value: FORMATS[unit](limit.value) }), "bad") : null,
    );
  });
  return el("ul", { class: "numbers" }, ...items);
}

function listAlerts(series) {
  const items = series.map(({ labels }) => {
    const name = capital(labels.alertname.replace(/(?<=[a-z])(?=[A-Z])/g, " ").toLowerCase());
    return el(
      "li",
      {},
      labels.severity === "critical" ? badge(gettext("critical"), "bad") : badge(gettext("warning"), "warn"),
      el("a", { lang: "en", href: `/runbook#${labels.alertname}` }, name),
      el("span", { class: "quiet" }, [labels.market, labels.process].filter(Boolean).join(", ")),
    );
  });
  return el("ul", { class: "alerts" }, ...items);
}

/** Render a legend with the latest values, as an alternative to the chart for keyboard and screen reader users. */
function listLatest(lines, format) {
  const items = lines.map(({ name, colour, values }) =>
    el(
      "li",
      {},
      el("span", { class: "dot", style: `color: var(--${colour})` }),
      `${name || gettext("latest")} `,
      el("strong", {}, values.at(-1) == null ? "–" : format(values.at(-1))),
    ),
  );
  return el("ul", { class: "latest" }, ...items);
}

// Each legend's place among the series colours, shared by all charts.
const places = new Map();

/** Give each new legend of a chart the first colour that none of its other legends has. */
export function assignColours(legends) {
  for (const legend of legends.filter((name) => !places.has(name))) {
    const taken = legends.map((name) => places.get(name));
    places.set(
      legend,
      [...legends.keys()].find((place) => !taken.includes(place)),
    );
  }
}

let panels = 0;

/** Create a panel's element and the functions that update it. `measures` is the catalogue, keyed by slug. */
export function createPanel(panel, measures) {
  const title = translate(panel.title);
  const format = FORMATS[panel.unit];
  const present = Object.entries(panel.present);

  const covered = el("span", { class: "quiet" });
  const chart = el("div", { class: "chart", id: `panel-${++panels}`, role: "img", hidden: true });
  const content = el("div", {}, el("p", { class: "quiet" }, gettext("Loading…")));
  const summary = el("summary", {}, el("h3", {}, title), covered);
  const heading = el("details", {}, summary, el("p", { class: "quiet" }, translate(panel.text)));

  function readPresent(values, slug, key) {
    const measure = measures[slug];
    if (measure) return { ...readValue(measure, values[slug], key || "all"), period: describePeriod(measure) };

    const value = values.state?.[key] ?? 0;
    return { value, text: format(value), period: translate("now") };
  }

  function showValues(values) {
    const rows = present.map(([legend, [slug, key]]) => ({ legend, ...readPresent(values, slug, key) }));
    const periods = new Set(rows.map(({ period }) => period));
    const hasValue = rows.some(({ value }) => value != null);

    chart.hidden = true;
    covered.textContent = [...periods].join("; ");
    content.replaceChildren(hasValue ? listNumbers(panel, rows) : note(gettext("Not enough data yet")));
  }

  function describeSeries(series, curves) {
    if (series === undefined) return note(gettext("Requires operator access to all markets"));
    if (series === null) return note(gettext("Prometheus couldn’t calculate this. Try a shorter period."));
    if (!series.length) return note(translate(panel.empty));
    if (panel.kind === "alerts") return listAlerts(series);
    if (panel.kind === "number") {
      const rows = series.map(({ legend, values: [value] }) => ({ legend, value, text: format(value) }));
      return listNumbers(panel, rows);
    }

    assignColours(series.map(({ legend }) => legend));
    const lines = series.map(({ legend, values }) => ({
      name: translate(legend),
      colour: seriesColour(places.get(legend)),
      values,
    }));
    drawLines(chart.id, { ...panel, title, format }, lines, curves);
    return listLatest(lines, format);
  }

  function showCurves(curves) {
    const series = curves.panels[panel.title];
    const duration = minutes(curves.times.at(-1) - curves.times[0]);
    covered.textContent = panel.covers_period
      ? gettext("last {duration}", { duration })
      : translate(panel.span).replace("$window", minutes(curves.window_s));

    if (!series?.length) chart.hidden = true;
    content.replaceChildren(describeSeries(series, curves));
  }

  return {
    element: el("article", { class: "card", "data-kind": panel.kind }, heading, chart, content),
    line: panel.kind === "number" ? "tiles" : "plots",
    canShow: (values) => present.some(([, [slug]]) => slug in measures || slug in values),
    isWithheld: (values, curves) =>
      panel.needs_ten &&
      (curves?.panels
        ? curves.panels[panel.title]?.length === 0
        : present.every(([, [slug, key]]) => readPresent(values, slug, key).value == null)),
    showValues,
    showCurves,
  };
}
