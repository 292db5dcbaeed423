// Line and stacked area charts. We label the axes ourselves, because Plotly supports neither time zones nor our units.
import { escapeLabel, figure } from "/assets/shared/charts.js";
import { $, colour } from "/assets/shared/elements.js";
import { dayAndMonth, dayAndTime, localTime, moment, typedTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

const DAY_S = 86_400;
const ROUND_SECONDS = [15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
const ROUND_DURATIONS_S = [...ROUND_SECONDS, ...[1, 2, 7, 14].map((days) => days * DAY_S)];
const TICK_WIDTH = 70;
const VALUE_STEPS = 4;
const COLOURS = 10;
const MAX_LABEL = 32;
// Units whose axis need not start at 0, each with the baseline value that the axis always includes instead.
const BASES = { "suffix:stars": 5, "suffix:×": 1 };

/** Return the name of the style.css colour for a chart's nth series. */
export const seriesColour = (place) => `series-${place % COLOURS}`;

const translucent = (name) => colour(name).replace("rgb(", "rgba(").replace(")", ", 0.65)");
const multiples = (step, first, last) => Array.from({ length: last - first + 1 }, (_, place) => (first + place) * step);

/** Build the time axis, with ticks at round times in the market's time zone. */
function buildTimeAxis(times, width) {
  const range = [times[0], times.at(-1)];
  const minStep = ((range[1] - range[0]) * TICK_WIDTH) / width;
  const step = ROUND_DURATIONS_S.find((seconds) => seconds >= minStep) ?? ROUND_DURATIONS_S.at(-1);
  const [start, end] = range.map((time) => Date.parse(`${localTime(time)}Z`) / 1000);
  const tickvals = multiples(step, Math.ceil(start / step), Math.floor(end / step)).map((local) =>
    typedTime(new Date(local * 1000).toISOString().slice(0, 19)),
  );

  return {
    range,
    tickvals,
    ticktext: tickvals.map((time) => (step < DAY_S ? moment(time, step < 60) : dayAndMonth(time))),
    hoverformat: "d",
    labelalias: Object.fromEntries(times.map((time) => [time, dayAndTime(time)])),
    showgrid: false,
    ticks: "outside",
    tickangle: 0,
    spikethickness: -2,
  };
}

/** Build the value axis, with round ticks. A limit far above the data is left out, as it would flatten the lines. */
function buildValueAxis({ unit, limit, format }, values) {
  const shown = [BASES[unit] ?? 0, ...values];
  if (limit && limit.value <= 4 * Math.max(...shown)) shown.push(limit.value);
  const low = Math.min(...shown);
  const high = Math.max(...shown) > low ? Math.max(...shown) : low + 1;

  const isWhole = unit === "short" && values.every(Number.isInteger);
  const minStep = Math.max((high - low) / VALUE_STEPS, isWhole ? 1 : 0);
  const decimal = [1, 2, 5, 10].map((factor) => factor * 10 ** Math.floor(Math.log10(minStep)));
  const step = [...(unit === "s" && minStep > 10 ? ROUND_DURATIONS_S : []), ...decimal].find((size) => size >= minStep);
  const tickvals = multiples(step, Math.floor(low / step + 0.01), Math.ceil(high / step - 0.01));

  const range = [tickvals[0] - step / 20, tickvals.at(-1) + step / 20];
  return { range, tickvals, ticktext: tickvals.map((value) => format(value, true)), ticklabelstandoff: 4 };
}

/** Split the indices that have data into runs at gaps longer than `maxGap`, which Plotly would otherwise stack as 0. */
function findRuns(lines, times, maxGap) {
  const runs = [];
  let previous = -Infinity;
  for (const [place, time] of times.entries()) {
    if (lines.every(({ values }) => values[place] == null)) continue;
    if (time - previous > maxGap) runs.push([]);
    runs.at(-1).push(place);
    previous = time;
  }
  return runs;
}

function buildTrace({ kind, format }, line, times, run) {
  const values = run.map((place) => line.values[place]);
  const trace = {
    x: run.map((place) => times[place]),
    y: values,
    text: values.map((value) => `${line.name} <b>${value == null ? "–" : format(value)}</b>`),
    hovertemplate: "%{text}<extra></extra>",
    mode: run.length > 1 ? "lines" : "markers",
    line: { color: colour(line.colour), width: kind === "stack" ? 0 : 2 },
  };
  return kind === "stack" ? { ...trace, stackgroup: `from ${run[0]}`, fillcolor: translucent(line.colour) } : trace;
}

/** Return a policy marker's label. */
function labelOf(version, note) {
  if (!note) return gettext("policy {version}", { version });
  const short = note.length > MAX_LABEL ? `${note.slice(0, MAX_LABEL - 1)}…` : note;
  return escapeLabel(short);
}

function buildMarks({ limit }, policies, policyNotes) {
  const line = (name, dash) => ({ type: "line", line: { color: colour(name), width: 1, dash } });
  const changes = policies.map(({ time }) => ({
    ...line("ink", "dot"),
    x0: time,
    x1: time,
    yref: "paper",
    y0: 0,
    y1: 1,
  }));
  const limits = limit
    ? [{ ...line("error", "dash"), xref: "paper", x0: 0, x1: 1, y0: limit.value, y1: limit.value }]
    : [];
  const annotations = policies.map(({ time, version }) => ({
    text: labelOf(version, policyNotes[version]),
    x: time,
    yref: "paper",
    y: 1,
    yanchor: "bottom",
    showarrow: false,
    bgcolor: colour("card"),
  }));
  return { shapes: [...changes, ...limits], annotations };
}

/** Draw a panel's chart. Each of `lines` is {name, colour, values}, with one value or null per timestamp. */
export function drawLines(id, panel, lines, { times, policies, policyNotes, window_s: windowS }) {
  const heights =
    panel.kind === "stack"
      ? times.map((_, place) => lines.reduce((total, { values }) => total + values[place], 0))
      : lines.flatMap(({ values }) => values.filter((value) => value != null));

  const axis = {
    fixedrange: true,
    zeroline: false,
    automargin: true,
    gridcolor: colour("line"),
    tickcolor: colour("edge"),
  };
  const layout = {
    margin: { l: 36, r: 14, t: 18, b: 24 },
    font: { color: colour("quiet"), size: 11, family: getComputedStyle(document.body).fontFamily },
    showlegend: false,
    dragmode: false,
    hovermode: "x unified",
    hoverdistance: 150,
    hoverlabel: { bgcolor: colour("card"), bordercolor: colour("edge"), font: { color: colour("ink") } },
    xaxis: { ...axis, ...buildTimeAxis(times, $(id).parentElement.clientWidth) },
    yaxis: { ...axis, ...buildValueAxis(panel, heights) },
    ...buildMarks(panel, policies, policyNotes),
  };

  const runs = findRuns(lines, times, windowS);
  const data = runs.flatMap((run) => lines.map((line) => buildTrace(panel, line, times, run)));
  figure(id, { data, layout }, panel.title);
}
