// Builds the forecast chart.
import { escapeLabel } from "/assets/shared/charts.js";

// The maximum number of heat map rows. The largest areas are shown.
const MAX_ROWS = 15;
const JOBS_COLOUR = "#1f77b4";
const COURIERS_COLOUR = "#d95f02";
const HEAT = [
  [0, "rgba(31,119,180,0.05)"],
  [1, JOBS_COLOUR],
];
const GRID = "rgba(128,128,128,0.35)";

/**
 * Return the Plotly data and layout for a GetForecastResponse: hourly jobs and couriers for one `forecast`, and a heat
 * map of the areas.
 *
 * `gettext` and `locale` are as in language.js.
 * @param {api.GetForecastResponse} week
 * @param {api.AreaForecast} forecast
 */
export function forecastFigure(week, forecast, timeZone, gettext = (text) => text, locale = "en-GB") {
  const starts = week.startTimes.map(Date.parse);
  const areas = (week.areas ?? []).slice(0, MAX_ROWS);
  const texts = (options) =>
    starts.map(new Intl.DateTimeFormat(locale, { ...options, hourCycle: "h23", timeZone }).format);
  const labels = texts({ weekday: "short", day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" });
  const days = texts({ weekday: "short", day: "numeric" });
  // The x-axis uses hour indices, because a local time occurs twice when the clocks go back.
  const firstHours = [...days.keys()].filter((hour) => hour && days[hour] !== days[hour - 1]);
  const bars = (y, yaxis, color) => ({
    type: "bar",
    name: "",
    y,
    yaxis,
    customdata: labels,
    marker: { color },
    hovertemplate: "%{customdata}: %{y}",
  });
  const heatMap = {
    type: "heatmap",
    name: "",
    yaxis: "y3",
    z: areas.map((area) => area.jobs),
    y: areas.map((area) => escapeLabel(area.area)),
    customdata: areas.map(() => labels),
    hovertemplate: "%{y}, %{customdata}: %{z}",
    colorscale: HEAT,
    zmin: 0,
    zmax: Math.max(1, ...areas.flatMap((area) => area.jobs)),
    colorbar: { len: 0.42, y: 0, yanchor: "bottom", thickness: 8, outlinewidth: 0 },
  };
  const axis = (more) => ({ gridcolor: GRID, zeroline: false, fixedrange: true, automargin: true, ...more });
  const heading = (text, y) => ({
    text,
    x: 0,
    y,
    xref: "paper",
    yref: "paper",
    xanchor: "left",
    yanchor: "bottom",
    showarrow: false,
  });
  return {
    data: [bars(forecast.jobs, "y", JOBS_COLOUR), bars(forecast.couriers, "y2", COURIERS_COLOUR), heatMap],
    layout: {
      showlegend: false,
      margin: { l: 44, r: 8, t: 24, b: 42 },
      annotations: [
        heading(gettext("Expected jobs per hour"), 1),
        heading(gettext("Couriers needed"), 0.71),
        heading(gettext("Expected jobs per hour, by area"), 0.42),
      ],
      xaxis: axis({
        anchor: "y3",
        showgrid: true,
        tickvals: firstHours.map((hour) => hour - 0.5),
        ticktext: firstHours.map((hour) => days[hour]),
        ticks: "outside",
        title: { text: `${gettext("Ticks mark the start of each day")} (${timeZone})` },
      }),
      yaxis: axis({ domain: [0.78, 1] }),
      yaxis2: axis({ domain: [0.49, 0.71] }),
      yaxis3: axis({ domain: [0, 0.42], type: "category", autorange: "reversed", showgrid: false }),
    },
  };
}
