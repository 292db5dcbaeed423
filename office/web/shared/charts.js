// Plotly charts in the page's theme colours, each with a text alternative for screen readers.
import { $, colour, loaded } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const NARROW = 520;

function layout(axis, extra = {}) {
  const ink = colour("ink");
  const line = colour("line");
  const axes = { gridcolor: line, zerolinecolor: line, linecolor: line, fixedrange: true };
  return {
    margin: { l: 44, r: 8, t: 8, b: 42 },
    paper_bgcolor: "rgba(0,0,0,0)",
    plot_bgcolor: "rgba(0,0,0,0)",
    font: { color: ink, size: innerWidth < NARROW ? 11 : 12, family: "system-ui, sans-serif" },
    bargap: 0.08,
    legend: { orientation: "h", y: 1.12, x: 0 },
    xaxis: { ...axes, title: { text: axis } },
    yaxis: { ...axes, rangemode: "tozero" },
    ...extra,
  };
}

const OPTIONS = { displayModeBar: false, responsive: true };

// Maps each pending chart to its draw function. Plotly is slow to start, so it loads when a chart nears the viewport.
const waiting = new Map();
const near = new IntersectionObserver(
  (entries) => {
    if (entries.some((entry) => entry.isIntersecting)) loadPlotly();
  },
  { rootMargin: "200px" },
);

let loading = null;

async function loadPlotly() {
  near.disconnect();
  try {
    loading ??= loaded("script", { src: "/assets/plotly.min.js" });
    await loading;
  } catch (problem) {
    console.warn(problem.message);
  }
  for (const [chart, drawNow] of waiting) {
    if (globalThis.Plotly) {
      drawNow();
      continue;
    }
    chart.style.height = "auto";
    chart.textContent = gettext("To turn on charts, run this in the gig-dispatch folder on the server: {command}", {
      command: "pip install '.[charts]'",
    });
  }
}

/**
 * Draw a chart, or hide it if it has no data (the page also shows its sentence as text). Plotly is only available if
 * the server has the `charts` extra installed.
 */
function draw(id, traces, chartLayout, sentence) {
  const chart = $(id);
  chart.setAttribute("aria-label", sentence);
  chart.hidden = !traces.length;
  if (chart.hidden) return;
  if (globalThis.Plotly) {
    Plotly.react(chart, traces, chartLayout, OPTIONS);
    return;
  }
  if (!waiting.has(chart)) near.observe(chart);
  waiting.set(chart, () => Plotly.react(chart, traces, chartLayout, OPTIONS));
}

/**
 * Draw a Plotly figure with its own axes on the page's background.
 * @param {string} id
 * @param {{ data: object[], layout?: object }} options
 */
export const figure = (id, { data, layout: own }, sentence) => draw(id, data, layout("", own), sentence);

/** Release the charts inside an element that is being removed from the page. */
export function removeCharts(element) {
  for (const chart of element.querySelectorAll(".chart")) {
    waiting.delete(chart);
    near.unobserve(chart);
    globalThis.Plotly?.purge(chart);
  }
}

/** Draw a single stacked bar with one segment per row. Each row is {name, colour, value, text}. */
export function parts(id, rows, sentence) {
  const traces = !rows.some((row) => row.value)
    ? []
    : rows.map((row) => ({
        type: "bar",
        orientation: "h",
        name: row.name,
        x: [row.value],
        y: ["time"],
        marker: { color: colour(row.colour) },
        text: [row.text],
        textposition: "inside",
        insidetextanchor: "middle",
        hovertemplate: `${row.name}: ${row.text}<extra></extra>`,
      }));
  // Each axis needs its own object, because Plotly writes the axis range into it.
  const hidden = () => ({ visible: false, fixedrange: true });
  draw(
    id,
    traces,
    layout("", {
      barmode: "stack",
      xaxis: hidden(),
      yaxis: hidden(),
      margin: { l: 4, r: 4, t: 4, b: 4 },
      legend: { orientation: "h", y: -0.2, x: 0, traceorder: "normal" },
    }),
    sentence,
  );
}

/** Escape a label, because Plotly interprets HTML tags and entities in it. */
export const escapeLabel = (text) => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
