// The zone editor. Zones are edited on the map or in the form beside it, and validated by the server before publishing.

import { choose } from "/assets/desk/address.js";
import { map } from "/assets/desk/map.js";
import { ZoneDraft } from "/assets/desk/zones/draft.js";
import { ZoneDrawing } from "/assets/desk/zones/drawing.js";
import { ask } from "/assets/shared/calls.js";
import { $, el } from "/assets/shared/elements.js";
import { capital } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

const FIELDS = /** @type {const} */ (["name", "rule", "class", "multiplier", "vehicles"]);
const draft = new ZoneDraft();
let drawing = null;
let previous = "0";

const say = (text, problem = false) => {
  $("zones-error").textContent = problem ? text : "";
  $("zones-result").replaceChildren(...(problem ? [] : [text].flat()).map((line) => el("li", {}, capital(line))));
};

/** Show the draft in the form and on the map. */
function show() {
  const { features, selected, current, rings } = draft;
  const properties = current?.properties ?? {};
  $("zone").replaceChildren(
    ...features.map((feature, index) => el("option", { value: index }, feature.properties?.name ?? `feature ${index}`)),
  );
  $("zone").value = String(selected);
  $("zone-fields").hidden = $("zone").parentElement.hidden = $("zone-remove").hidden = $("zone-open").hidden = !current;
  for (const field of FIELDS) $(`zone-${field}`).value = properties[field] ?? (field === "rule" ? "service_area" : "");
  $("zone-multiplier").parentElement.hidden = properties.rule !== "surge_override";
  $("zone-vehicles").parentElement.hidden = properties.rule !== "no_entry";
  $("zone-corners").disabled = rings.length !== 1;
  $("zone-corners").value =
    rings.length === 1
      ? rings[0]
          .slice(0, -1)
          .map(([lng, lat]) => `${lat}, ${lng}`)
          .join("\n")
      : gettext("This zone has several outlines. Edit them on the map.");
  $("zones-publish").disabled = true;
  drawing?.draw();
}

function readFields() {
  /** @param {(typeof FIELDS)[number]} field */
  const value = (field) => $(`zone-${field}`).value.trim();
  const rule = value("rule");
  const multiplier = rule === "surge_override" ? Number(value("multiplier") || 1) : "";
  const vehicles = rule === "no_entry" && value("vehicles") ? value("vehicles").split(/[\s,]+/) : "";
  draft.describe({ name: value("name"), rule, class: value("class"), multiplier, vehicles });
  show();
}

function readCorners() {
  const points = $("zone-corners")
    .value.trim()
    .split("\n")
    .map((line) =>
      line
        .split(/[\s,;]+/)
        .map(Number)
        .slice(0, 2)
        .reverse(),
    );
  const wrong = points.findIndex((point) => point.length < 2 || !point.every(Number.isFinite));
  if (wrong >= 0)
    say(
      gettext("Line {number} needs a latitude and longitude, such as 48.85, 2.35", {
        number: wrong + 1,
      }),
      true,
    );
  else if (points.length < 3) say(gettext("A zone needs at least three corners"), true);
  else {
    say([]);
    draft.outline(points);
    show();
  }
}

function versionText(loaded, inForce) {
  if (inForce === "0") return gettext("No zones have been published yet.");
  const current = gettext("Version {number} is live.", { number: inForce });
  if (loaded === inForce) return current;
  return [gettext("You are editing version {number}.", { number: loaded }), current].join(" ");
}

async function load(version) {
  let zones = await ask("OversightService/GetZones", { version });
  const inForce = version === "0" ? (zones.version ?? "0") : draft.version;
  // The response includes the previous version only if the request specifies a version.
  if (version === "0" && inForce !== "0") zones = await ask("OversightService/GetZones", { version: inForce });
  $("zones-version").textContent = versionText(version === "0" ? inForce : version, inForce);
  previous = zones.previousVersion ?? "0";
  draft.load(zones.geojson ?? "", inForce);
  $("zones-previous").disabled = previous === "0";
  show();
}

/** Send the zones to the server, either to validate them or to publish them. */
async function send(validateOnly) {
  const {
    repairs = [],
    changes = [],
    warnings = [],
    version,
  } = await write("OversightService/SetZones", {
    operatorId: viewerId(),
    geojson: JSON.stringify(draft.collection),
    validateOnly,
    basedOn: draft.version,
  });
  if (validateOnly)
    say([
      ...repairs.map((repair) => gettext("Repaired: {repair}", { repair })),
      ...(changes.length ? changes : [gettext("No changes from the live zones.")]),
      ...warnings,
    ]);
  else {
    await load("0");
    say([gettext("Published as version {number}.", { number: version }), ...warnings]);
  }
  $("zones-publish").disabled = !validateOnly || !changes.length;
}

const attempt = (work) => async () => {
  try {
    await work();
  } catch (problem) {
    say(problem.message, true);
  }
};

async function open() {
  if (!draft.features.length) await load("0");
  await map.ready;
  if (map.gl && !drawing) drawing = new ZoneDrawing(map.gl, draft, show);
  drawing?.show(!$("zone-editor").hidden);
  drawing?.draw();
}

/** Start or stop editing. The draft is kept while the operator is on another tab. */
export function editZones(isEditing) {
  if (isEditing) attempt(open)();
  else drawing?.show(false);
}

$("zone-open").addEventListener("click", () => choose({ kind: "zone", id: draft.current.properties.name }));
$("zone").addEventListener("change", () => {
  draft.selected = Number($("zone").value);
  show();
});
$("zone-fields").addEventListener("change", (event) => {
  if (event.target === $("zone-corners")) readCorners();
  else readFields();
});
$("zone-add").addEventListener("click", () => {
  const bounds = map.gl?.getBounds();
  draft.add(
    bounds
      ? { west: bounds.getWest(), south: bounds.getSouth(), east: bounds.getEast(), north: bounds.getNorth() }
      : { west: 0, south: 0, east: 1, north: 1 },
  );
  show();
});
$("zone-remove").addEventListener("click", () => {
  draft.remove();
  show();
});
$("zones-previous").addEventListener(
  "click",
  attempt(async () => {
    await load(previous);
    say(gettext("This is an earlier version. Select Check to see what would change."));
  }),
);
$("zones-check").addEventListener(
  "click",
  attempt(() => send(true)),
);
$("zones-publish").addEventListener(
  "click",
  attempt(() => send(false)),
);
