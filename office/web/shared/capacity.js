// The dialog in which a courier or an operator sets the capacity of the courier's vehicles.

import { AMOUNTS } from "/assets/shared/amounts.js";
import { ask, loadMarket } from "/assets/shared/calls.js";
import { attempting, choice, el, errorLine, field, openDialog, toast } from "/assets/shared/elements.js";
import { capital, vehicleName } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { write } from "/assets/shared/writes.js";

const ownCapacities = async (personId) =>
  (await ask("PeopleService/GetProfile", { personId })).profile.capacities ?? [];

/**
 * Show the form. ``usual`` contains the policy's default capacities, and ``own`` the overrides in the profile.
 * @param {string} personId
 * @param {api.VehicleType} vehicleType
 * @param {api.VehicleCapacity[]} usual
 * @param {api.VehicleCapacity[]} own
 */
function showDialog(personId, vehicleType, usual, own) {
  // Only the wheelchair capacity can be 0. For the other amounts, the server treats 0 as "use the default".
  const inputs = AMOUNTS.map(({ name, unit, max }) =>
    el("input", { type: "number", min: name === "wheelchairs" ? 0 : 1, max, step: unit > 1 && "any" }),
  );
  const loadIn = (rows) => rows.find((row) => row.vehicleType === vehicle.value)?.capacity ?? {};
  const fill = () => {
    for (const [index, { name, unit }] of AMOUNTS.entries()) {
      inputs[index].value = name in loadIn(own) ? String(loadIn(own)[name] / unit) : "";
      inputs[index].placeholder = String((loadIn(usual)[name] ?? 0) / unit);
    }
  };
  const types = usual.map((row) => row.vehicleType);
  const vehicle = choice(
    { onchange: fill },
    types.map((type) => [type, capital(vehicleName(type))]),
  );
  if (types.includes(vehicleType)) vehicle.value = vehicleType;
  fill();
  const problem = errorLine();
  const onsubmit = attempting(problem, async () => {
    const amounts = AMOUNTS.flatMap(({ name, unit }, index) =>
      inputs[index].value ? [[name, Math.round(Number(inputs[index].value) * unit)]] : [],
    );
    const capacity = {
      vehicleType: /** @type {api.VehicleType} */ (vehicle.value),
      capacity: Object.fromEntries(amounts),
    };
    const isCurrent = async () => JSON.stringify(await ownCapacities(personId)) === JSON.stringify(own);
    await write("PeopleService/SetProfile", { personId, capacity }, form, isCurrent);
    dialog.close();
  });
  const form = el(
    "form",
    { onsubmit },
    field(gettext("Vehicle"), vehicle),
    el("div", { class: "fields" }, ...AMOUNTS.map(({ label }, index) => field(label, inputs[index]))),
    el("p", { class: "quiet" }, gettext("Changes apply from the next shift. Leave a field blank to use the default.")),
    problem,
    el("div", { class: "buttons end" }, el("button", { class: "primary" }, gettext("Save"))),
  );
  const dialog = openDialog(gettext("Capacity"), form, "narrow");
}

/** Open the capacity dialog for a courier, with ``vehicleType`` preselected. */
export async function openCapacity(personId, vehicleType) {
  try {
    const [policy, own] = await Promise.all([loadMarket(), ownCapacities(personId)]);
    showDialog(personId, vehicleType, policy.capacities ?? [], own);
  } catch (problem) {
    toast(problem.message);
  }
}
