// The dialog in which a driver or an operator edits the details shown to riders: the vehicle and a phone number.

import { ask } from "/assets/shared/calls.js";
import { attempting, el, errorLine, field, openDialog, PHONE, toast } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";
import { changedValues, write } from "/assets/shared/writes.js";

/**
 * @param {api.Profile} profile
 * @param {boolean} isOwn
 */
function showDialog({ personId, vehicle = {}, phone: number, sharesPhone }, isOwn, done) {
  const plate = el("input", { maxlength: 20, value: vehicle.plate });
  const colour = el("input", { maxlength: 40, value: vehicle.colour });
  const model = el("input", { maxlength: 60, value: vehicle.makeAndModel });
  const phone = el("input", { ...PHONE, value: number, required: Boolean(sharesPhone) && isOwn });
  const onchange = () => {
    phone.required = shares.checked;
  };
  const shares = el("input", { type: "checkbox", checked: sharesPhone, onchange });
  const problem = errorLine();
  const ofVehicle = () => ({
    plate: plate.value.trim(),
    colour: colour.value.trim(),
    makeAndModel: model.value.trim(),
  });
  const ofPhone = () => ({ phone: phone.value.trim(), sharesPhone: shares.checked });
  const shown = { ...ofVehicle(), ...ofPhone() };
  const onsubmit = attempting(problem, async () => {
    const changes = changedValues(shown, ofVehicle());
    const update = Object.keys(changes).length ? changes : undefined; // an empty vehicle would clear the description
    await write("PeopleService/SetProfile", { personId, vehicle: update, ...changedValues(shown, ofPhone()) }, form);
    dialog.close();
    done();
  });
  const form = el(
    "form",
    { onsubmit },
    field(gettext("Number plate"), plate),
    field(gettext("Make and model"), model),
    field(gettext("Colour"), colour),
    isOwn && field(gettext("Phone"), phone),
    isOwn && el("label", { class: "check" }, shares, gettext("Give riders my number instead of the office’s")),
    el("p", { class: "quiet" }, gettext("Riders see these details from when a ride is accepted until it ends.")),
    problem,
    el("div", { class: "buttons end" }, el("button", { class: "primary" }, gettext("Save"))),
  );
  const dialog = openDialog(gettext("What riders see"), form, "narrow");
}

/** Open the dialog for a driver. ``isOwn`` is true if the viewer is that driver. ``done()`` runs after saving. */
export async function openVehicle(personId, isOwn, done = () => {}) {
  try {
    showDialog((await ask("PeopleService/GetProfile", { personId })).profile, isOwn, done);
  } catch (problem) {
    toast(problem.message);
  }
}
