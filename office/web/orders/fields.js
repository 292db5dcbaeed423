// Shared form components: the client, address and job kind fields, and error messages.

import { combobox } from "/assets/orders/combobox.js";
import { ask, invalidFieldsOf, reasonOf, requestId } from "/assets/shared/calls.js";
import { choice, el, field, isChosen, PHONE, suggest } from "/assets/shared/elements.js";
import { placeName, searchable } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { PERSON_ID } from "/assets/shared/names.js";
import { viewerId } from "/assets/shared/session.js";

export const DELIVERY = "JOB_KIND_DELIVERY";
const POSITION = /^(-?\d+\.\d+)\s*[,; ]\s*(-?\d+\.\d+)$/;

// --- Errors

const PAST = gettext("This time is in the past. Choose a later one.");
// Translated messages by error reason. For other reasons, the server's English message is more specific.
const SENTENCES = {
  ADDRESS_UNCLEAR: gettext("We couldn’t find an exact match for this address."),
  ADDRESS_NOT_FOUND: gettext("We couldn’t find this address."),
  NO_ADDRESS: gettext("Enter a drop-off address."),
  NO_PICKUP: gettext("Set a default pickup address above, or add a column for it."),
  NO_GEOCODER: gettext("Address search isn’t available here. Use the map, or enter a latitude and longitude."),
  NO_START: gettext("To order for a later day, enter the earliest pickup time."),
  PAST_SCHEDULE: PAST,
  PAST_PROMISE: gettext("This time is in the past or before the earliest pickup."),
  BAD_AMOUNT: gettext("Enter an amount such as 12.50, without a thousands separator."),
  BAD_WEIGHT: gettext("Enter a weight such as 2.5 kg, without a thousands separator."),
  BAD_PHONE: gettext("Enter one full phone number, starting with 0 or the country code."),
  NO_CASH: gettext("This order is paid on delivery. Match the column with its amount above, or enter it in the file."),
  STATUS_UNKNOWN: gettext("Choose above whether orders with this status need a delivery."),
  BAD_GOODS: gettext("Enter “meal”, “express” or “parcel”, or leave it blank."),
  BAD_CLIENT: gettext("Enter an existing client’s name or ID, or match this column to a different field above."),
  BAD_PROOF: gettext("Enter “code”, “photo” or “signature”, or leave it blank."),
  EDIT_CONFLICT: gettext("This has changed since you opened it. Close it, and check the new values."),
  ALREADY_RATED: gettext("You have already rated this ride."),
  REFERENCE_REPEATED: gettext(
    "These rows share a reference but have different values here. Correct one, or give each order its own reference.",
  ),
};
export const sentenceOf = (reason, fallback) =>
  SENTENCES[reason] ?? `${fallback.charAt(0).toUpperCase()}${fallback.slice(1)}`;

/**
 * Return [field path, message] for each violation in a failed RPC. The path is empty if the error doesn't refer to a
 * field.
 */
export const violationsOf = (problem) =>
  (invalidFieldsOf(problem) ?? [["", problem.message]]).map(([path, text]) => [
    path,
    sentenceOf(reasonOf(problem), text),
  ]);

// --- Places

/**
 * An address input. `place` is the selected address or null, and `isRough` means that only its street is on the map.
 * `changed()` is called on every user edit, with the contact details and instructions if a suggestion was selected.
 */
export class AddressField {
  place = null;
  isRough = false;

  /** Suggestions near the position from `near()`, and past recipients of the client from `clientId()`, rank first. */
  constructor(label, changed, near = () => undefined, clientId = () => undefined) {
    this.input = el("input", { maxlength: 200, placeholder: gettext("Address or place name") });
    this.element = combobox(
      label,
      this.input,
      (text, signal) => searchAddresses(text, near(), clientId(), signal),
      (address) => {
        if (address) this.set(address.place);
        else Object.assign(this, { place: null, isRough: false });
        this.warning.hidden = !this.isRough;
        changed(address?.details);
      },
    );
    this.warning = el(
      "small",
      { class: "notice warn", hidden: true },
      gettext("This house isn’t on the map, so the pin is approximate."),
    );
    this.element.append(this.warning);
  }

  set(place, isRough = Boolean(place?.approximate)) {
    Object.assign(this, { place, isRough });
    this.warning.hidden = !isRough;
    this.input.value = placeName(place) ?? "";
  }
}

/** Fill `inputs` from the matching `details`. Earlier suggestions are replaced, but typed values never are. */
export function suggestDetails(inputs, details = {}, keepsValues = false) {
  const isKept = (input) => input && (isChosen(input) || (keepsValues && input.value));
  // Don't apply a previous recipient's phone and flat number to a different person at the same address.
  const isOther = isKept(inputs.contactName) && details.contactName && details.contactName !== inputs.contactName.value;
  for (const name of ["contactName", "phone", "instructions"])
    if (inputs[name] && !isKept(inputs[name])) suggest(inputs[name], isOther ? "" : (details[name] ?? ""));
}

/** Create an address field that only accepts a suggestion. Addresses close to the position `near` rank first. */
export function placeField(label, required = false, near = undefined) {
  const address = new AddressField(
    label,
    () => {
      address.input.setCustomValidity(
        address.place || !address.input.value ? "" : gettext("Choose one of the suggestions."),
      );
      if (address.place) address.element.dispatchEvent(new Event("input", { bubbles: true })); // update the preview
    },
    () => near,
  );
  address.input.required = required;
  return { control: address.element, place: () => address.place ?? undefined };
}

async function searchAddresses(text, near, clientId, signal) {
  const [, latitude, longitude] = text.match(POSITION) ?? [];
  if (latitude)
    return [
      {
        title: text,
        detail: gettext("latitude and longitude"),
        value: { place: { position: { latitude: Number(latitude), longitude: Number(longitude) } } },
      },
    ];
  if (text.length < 2) return [];
  /** @type {api.SearchAddressesRequest} */
  const request = { text, near, clientId };
  const { addresses = [] } = await ask("JobService/SearchAddresses", request, signal).catch((problem) => {
    throw new Error(violationsOf(problem)[0][1]);
  });
  return addresses.length
    ? addresses.map(({ place, name, houseNumber = "", area = "", details }) => ({
        title: `${name} ${houseNumber}`.trim(),
        detail: area,
        value: { place, details },
      }))
    : SENTENCES.ADDRESS_NOT_FOUND;
}

// --- Clients

/**
 * A client picker. `profile` is the selected client or null. Operators can add a new client; clients don't see it.
 */
export class ClientField {
  /** @type {api.Profile} */
  profile = null;
  #isNew = false;

  /** `changed()` is called whenever the profile changes, including when the profile for `clientId` has loaded. */
  constructor(clientId, changed) {
    this.input = el("input", { maxlength: 100, placeholder: gettext("Name or phone number"), autofocus: !clientId });
    this.phone = el("input", PHONE);
    const phoneField = field(gettext("New client’s phone"), this.phone);
    const chosen = (profile) => {
      this.#isNew = Boolean(profile && !profile.personId);
      this.profile = this.#isNew ? { ...profile, personId: newId(profile.displayName) } : profile;
      if (profile) this.input.value = profile.displayName || profile.personId;
      phoneField.hidden = !this.#isNew;
      changed();
    };
    phoneField.hidden = true;
    this.element = el(
      "div",
      { class: "fields", hidden: clientId === viewerId() },
      combobox(gettext("Client"), this.input, searchClients, chosen),
      phoneField,
    );
    if (clientId)
      ask("PeopleService/GetProfile", { personId: clientId })
        .then(
          ({ profile }) => profile,
          () => ({ personId: clientId }),
        )
        .then(chosen);
  }

  /** Save the client if they are new, and save `place`, if given, as their usual pickup. */
  async save(place = undefined) {
    if (!this.#isNew && !place) return;
    const { personId, displayName } = this.profile;
    const added = this.#isNew ? { displayName, phone: this.phone.value.trim(), roles: ["client"] } : {};
    this.profile = (
      await ask("PeopleService/SetProfile", { requestId: requestId(), personId, place, ...added })
    ).profile;
  }
}

/** Generate a human-readable ID from a name, such as cafe-nuria-3f9a2c. */
export const newId = (name) =>
  [
    ...(searchable(name)
      .match(/[a-z\d]{1,20}/g)
      ?.slice(0, 3) ?? ["person"]),
    requestId().slice(-6),
  ].join("-");

async function searchClients(text, signal) {
  const { profiles = [] } = await ask("PeopleService/ListProfiles", { role: "client", text, pageSize: 6 }, signal);
  const known = profiles.map((value) => ({ title: value.displayName || value.personId, detail: value.phone, value }));
  if (!text) return known.length ? known : gettext("Type the name of your first client.");

  const typed = text.trim();
  const isTyped = ({ title, value }) =>
    value.personId === typed || title.localeCompare(typed, undefined, { sensitivity: "base" }) === 0;
  if (known.some(isTyped)) return known;
  // A client who has only ordered through the API has no profile, and is shown by ID.
  if (await hasOrdered(typed, signal)) return [{ title: typed, value: { personId: typed } }, ...known];
  return [...known, { title: gettext("New client: {name}", { name: text }), value: { displayName: text } }];
}

async function hasOrdered(clientId, signal) {
  if (!PERSON_ID.test(clientId)) return false;
  const { jobs = [] } = await ask("OperationsService/ListJobs", { filter: { clientId }, pageSize: 1 }, signal);
  return jobs.length > 0;
}

// --- Job kinds

/**
 * Create the selector for delivery or ride. It is hidden if the market serves only one kind. The selection is saved in
 * the browser.
 * @param {api.Policy} policy
 */
export function kindChoice(policy) {
  const served = [
    [DELIVERY, gettext("Delivery")],
    ["JOB_KIND_RIDE", gettext("Ride")],
  ].filter(([kind]) => policy.fares.some((fare) => fare.kind === kind));
  const select = choice({ onchange: () => localStorage.setItem("kind", select.value) }, served);
  const made = field(gettext("Kind"), select);
  select.selectedIndex = Math.max(
    served.findIndex(([kind]) => kind === localStorage.getItem("kind")),
    0,
  );
  made.hidden = served.length < 2;
  return { select, element: made };
}

/** The selector for a class that a client can ask for: a tariff's vehicles or skill. Loads choose their own class. */
export class ClassChoice {
  select = choice({}, []);
  element = field(gettext("Class"), this.select);

  /**
   * Offer the classes for a kind of job, and select what `order` asks for.
   * @param {api.Tariff[]} fares
   * @param {Partial<api.JobSpec>} order
   */
  show(fares, kind, order) {
    const keyOf = (vehicleTypes = [], skills = []) => JSON.stringify({ vehicleTypes, skills });
    const labels = new Map([[keyOf(), gettext("Standard, or larger if the load needs it")]]);
    // Of the tariffs for one class, the last is the most general, such as "van" after "van at night".
    for (const { name, vehicleTypes, skill } of fares.filter((fare) => fare.kind === kind))
      if (vehicleTypes || skill) labels.set(keyOf(vehicleTypes, skill ? [skill] : []), name);
    this.element.hidden = labels.size < 2;
    const ordered = order.kind === kind ? keyOf(order.vehicleTypes, order.skills) : keyOf();
    if (!labels.has(ordered)) labels.set(ordered, gettext("As ordered"));
    this.select.replaceChildren(...choice({}, [...labels]).children);
    this.select.value = ordered;
  }

  /** @returns {Partial<api.JobSpec>} */
  read() {
    return JSON.parse(this.select.value);
  }
}

/** Create the selector for a delivery's type of goods. `unspecified` is the label of the default option. */
export const goodsChoice = (unspecified) =>
  choice({}, [
    ["GOODS_UNSPECIFIED", unspecified],
    ["GOODS_MEAL", gettext("Meal: cooked to order")],
    ["GOODS_EXPRESS", gettext("Express: ready and urgent")],
    ["GOODS_PARCEL", gettext("Parcel: multi-stop route")],
  ]);
