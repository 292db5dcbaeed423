// The cell heat map and the map legend.
import { $, el, showItems } from "/assets/shared/elements.js";
import { number } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { feature } from "/assets/shared/map.js";

const COUNTED = { couriers: ["free", "to_pickup", "at_pickup", "with_job"], jobs: ["waiting", "taken"] };
const TONES = [
  ["warn", gettext("waiting")],
  ["offered", gettext("offered")],
  ["info", gettext("en route")],
  ["good", gettext("free")],
  ["bad", gettext("no location or unreachable")],
];

/**
 * Return the cells as GeoJSON features, shaded relative to the largest value, and a legend caption for that value.
 * `heat` is "couriers", "jobs", "surge" or an empty string. For surge, the value is the distance from 100% either way.
 */
export function heatOf({ cells, surge }, shapes, heat) {
  if (!heat) return [[], ""];
  const values =
    heat === "surge"
      ? surge.map(([cell, percent]) => [cell, Math.abs(percent - 100)])
      : cells.map((row) => [row.cell, COUNTED[heat].reduce((all, state) => all + (row[state] ?? 0), 0)]);
  const most = Math.max(0, ...values.map(([, value]) => value));
  const drawn = values.filter(([cell, value]) => value && shapes[cell]);
  const area = ([cell, value]) => feature("Polygon", [shapes[cell]], { cell, strength: Math.sqrt(value / most) });
  const peakPercent = surge.length ? Math.max(...surge.map(([, percent]) => percent)) : 100;
  return [drawn.map(area), legendOf(heat, heat === "surge" ? peakPercent : most)];
}

function legendOf(heat, most) {
  if (heat === "surge") return gettext("up to {factor}× the normal price", { factor: number(most / 100) });
  if (heat === "jobs")
    return ngettext("up to {count} job awaiting pickup per area", "up to {count} jobs awaiting pickup per area", most);
  return ngettext("up to {count} courier per area", "up to {count} couriers per area", most);
}

/**
 * Render the map legend. `heat` is the caption from `heatOf`, `hasPoints` is whether the user may see individual jobs
 * and couriers, and `isCrowded` is whether too many are in view.
 */
export function showLegend(heat, hasPoints, isCrowded) {
  const items = [];
  if (heat) items.push(["", heat]);
  if (isCrowded) items.push(["", gettext("Zoom in to see each job and courier.")]);
  else if (hasPoints) items.push(...TONES);
  showItems(
    $("legend"),
    items,
    ([, text]) => text,
    ([tone, text]) => el("li", {}, tone && el("span", { class: `dot ${tone}` }), text),
  );
}
