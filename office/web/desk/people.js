// Dialogs for managing people: inviting them, editing their profile and signing them out.

import { learnNames, loadListedCouriers, nameOf } from "/assets/desk/board.js";
import { typedAmount } from "/assets/month/amounts.js";
import { choicesOf, fieldsOf } from "/assets/month/tariff_fields.js";
import { goodsChoice, newId } from "/assets/orders/fields.js";
import { ask } from "/assets/shared/calls.js";
import {
  attempting,
  button,
  choice,
  choose,
  copyField,
  el,
  errorLine,
  field,
  openDialog,
  PHONE,
  toast,
} from "/assets/shared/elements.js";
import { searchable } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnitsOf } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";
import { changedValues, write } from "/assets/shared/writes.js";

const ROLES = [
  ["courier", gettext("Courier")],
  ["client", gettext("Client or shop")],
  ["operator", gettext("Operator")],
  ["reviewer", gettext("Reviewer")],
  ["representative", gettext("Workers’ representative")],
];
const STATUSES = [
  ["UNSPECIFIED", gettext("Not specified")],
  ["EMPLOYEE", gettext("Employee")],
  ["SELF_EMPLOYED", gettext("Self-employed")],
  ["INTERMEDIARY", gettext("Through an agency or subcontractor")],
  ["MEMBER", gettext("Member of the co-operative")],
].map(([name, text]) => [`EMPLOYMENT_STATUS_${name}`, text]);

/** @param {api.Profile} profile */
function profileFields({ displayName = "", phone = "" } = {}) {
  const name = el("input", {
    required: true,
    maxlength: 100,
    value: displayName,
    autocomplete: "off",
    autofocus: true,
  });
  const telephone = el("input", { ...PHONE, value: phone });
  return {
    controls: [field(gettext("Name"), name), field(gettext("Phone"), telephone)],
    values: () => ({ displayName: name.value.trim(), phone: telephone.value.trim() }),
  };
}

/**
 * Create the fields for how a courier is paid, and for the skills that have their own price.
 * @param {api.Profile} profile
 */
function payFields({ hourlyWage, skills = [] } = {}) {
  const { code } = market.currency;
  const paidBy = choice({}, [
    ["policy", gettext("Market default")],
    ["job", gettext("By the job")],
    ["hour", gettext("By the hour")],
  ]);
  if (hourlyWage) paidBy.value = Number(hourlyWage) ? "hour" : "job";
  const wage = el("input", {
    ...amountAttributes(),
    pattern: `(?=.*[1-9])${amountAttributes().pattern}`,
    required: true,
    value: Number(hourlyWage) ? typedAmount(hourlyWage) : "",
  });
  const wageField = field(gettext("Gross hourly wage ({currency})", { currency: code }), wage);
  const skillChoices = choicesOf([...new Set([...market.pricedSkills, ...skills])].map((skill) => [skill, skill]));
  const granted = fieldsOf([["skills", gettext("Granted skills, from the next shift"), skillChoices]], { skills });
  const control = el(
    "div",
    { class: "stack" },
    market.pricedSkills.length + skills.length > 0 && granted.elements[0],
    field(gettext("How the courier is paid"), paidBy, gettext("Takes effect from the next shift.")),
    wageField,
  );
  const show = (isCourier) => {
    control.hidden = !isCourier;
    wageField.hidden = wage.disabled = !isCourier || paidBy.value !== "hour";
  };
  paidBy.addEventListener("change", () => show(true));
  show(true);
  const values = () => {
    if (control.hidden) return {};
    const chosen = granted.read().skills;
    const grant = String(chosen.toSorted()) === String(skills) ? {} : { skills: chosen, clearSkills: true };
    if (paidBy.value === "policy") return { ...grant, clearHourlyWage: true };
    return { ...grant, hourlyWage: wage.disabled ? "0" : minorUnitsOf(wage.value) };
  };
  return { control, show, values };
}

function formDialog(title, controls, action, work) {
  const problem = errorLine();
  const form = el(
    "form",
    { onsubmit: attempting(problem, () => work(dialog, form)) },
    ...controls,
    problem,
    el("div", { class: "buttons end" }, el("button", { class: "primary" }, action)),
  );
  const dialog = openDialog(title, form, "narrow");
}

async function invite(form, personId, role) {
  const request = { operatorId: viewerId(), personId, roles: [role] };
  const { link, qrImage } = await write("AccessService/InvitePerson", request, form);
  const invitation = el(
    "div",
    { class: "stack" },
    el("img", { class: "qr", src: qrImage, alt: gettext("QR code for the link") }),
    copyField(
      gettext("Link"),
      link,
      gettext("This link works once and expires in 3 days. Only share it with {name}.", { name: nameOf(personId) }),
    ),
  );
  form.replaceWith(invitation);
  invitation.querySelector("button").focus();
}

/** Resolve to the ID of an existing client to invite, to "" for a new client, or to null if the operator goes back. */
async function askAboutNamesake(name) {
  const { profiles = [] } = await ask("PeopleService/ListProfiles", { role: "client", text: name });
  const namesake = profiles.find(({ displayName = "" }) => searchable(displayName) === searchable(name));
  if (!namesake) return "";
  learnNames([namesake]);
  const answer = await choose(
    gettext("{name} is already a client", { name }),
    [el("p", {}, gettext("A link for the existing client gives access to their orders and bills."))],
    { existing: gettext("Invite the existing client"), other: gettext("Add another client") },
  );
  return { existing: namesake.personId, other: "" }[answer] ?? null;
}

/** Open the dialog for inviting a new person. */
export function openInvitation() {
  const pay = payFields();
  const plate = el("input", { maxlength: 20, autocomplete: "off" });
  const plateField = field(gettext("Number plate"), plate);
  const showFields = () => {
    pay.show(role.value === "courier");
    plateField.hidden = role.value !== "courier" || !market.hasRides;
  };
  const role = choice({ onchange: showFields }, ROLES);
  showFields();
  const { controls, values } = profileFields();
  let personId = "";
  formDialog(
    gettext("Invite someone new"),
    [...controls, field(gettext("Role"), role), plateField, pay.control],
    gettext("Create the link"),
    async (_dialog, form) => {
      if (!personId && role.value === "client") {
        const existingId = await askAboutNamesake(values().displayName);
        if (existingId === null) return;
        if (existingId) return await invite(form, existingId, role.value);
      }
      personId ||= newId(values().displayName); // reuse the ID, so that a retry doesn't create a duplicate
      const roles = ["courier", "client"].filter((name) => name === role.value);
      /** @type {Partial<api.SetProfileRequest>} */
      const request = { personId, roles, ...values(), ...pay.values() };
      if (!plateField.hidden && plate.value.trim()) request.vehicle = { plate: plate.value.trim() };
      learnNames([(await write("PeopleService/SetProfile", request, form)).profile]);
      await Promise.all([invite(form, personId, role.value), loadListedCouriers()]);
    },
  );
}

/**
 * Create the buttons for managing a courier or client. `done()` is called after their profile changes.
 * @param {api.Profile} profile
 */
export function personButtons(profile, role, done) {
  const { personId } = profile;
  const name = nameOf(personId);
  const explained = (text) => [el("p", {}, text)];
  const titles = [
    role === "courier" ? gettext("Name, phone and status") : gettext("Name, phone and type of goods"),
    gettext("New link"),
    gettext("Sign out everywhere"),
  ];
  const edit = () => {
    const { controls, values } = profileFields(profile);
    const status = choice({}, STATUSES);
    status.value = profile.employmentStatus ?? status.value;
    const goods = goodsChoice(gettext("Market default"));
    goods.value = profile.goods ?? goods.value;
    const pay = payFields(profile);
    pay.show(role === "courier");
    controls.push(
      role === "courier" ? field(gettext("Employment status"), status) : field(gettext("Usual goods"), goods),
      pay.control,
    );
    const read = () => ({ employmentStatus: status.value, goods: goods.value, ...values(), ...pay.values() });
    const shown = read();
    formDialog(titles[0], controls, gettext("Save"), async (dialog, form) => {
      await write("PeopleService/SetProfile", { personId, roles: [role], ...changedValues(shown, read()) }, form);
      dialog.close();
      await Promise.all([loadListedCouriers(), done()]);
    });
  };
  const again = () =>
    formDialog(
      titles[1],
      explained(gettext("{name} can use this link to sign in on another device.", { name })),
      gettext("Create the link"),
      (_dialog, form) => invite(form, personId, role),
    );
  const end = () =>
    formDialog(
      titles[2],
      explained(
        gettext(
          "This signs {name} out on all devices immediately and cancels any unused invitations. Their jobs aren’t affected.",
          { name },
        ),
      ),
      titles[2],
      async (dialog) => {
        await write("AccessService/SignOut", { operatorId: viewerId(), personId, allDevices: true });
        dialog.close();
        toast(gettext("{action}: done.", { action: titles[2] }));
      },
    );
  return [edit, again, end].map((open, place) => button(titles[place], open, { class: "small" }));
}
