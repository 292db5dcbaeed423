// Dialogs for editing the market's tariffs and hourly wage, and for giving a client a custom tariff.

import { typedAmount } from "/assets/month/amounts.js";
import { policyMessage, violationsOf, withPlace } from "/assets/month/policy_errors.js";
import { policyPreview } from "/assets/month/policy_preview.js";
import { hasConditions, tariffEditor } from "/assets/month/tariff_editor.js";
import { clearMarks, fieldsOf, markInvalid, numberOf } from "/assets/month/tariff_fields.js";
import { ask, loadMarket, loadZones } from "/assets/shared/calls.js";
import {
  attempting,
  badge,
  button,
  dismiss,
  el,
  errorLine,
  field,
  openDialog,
  toast,
} from "/assets/shared/elements.js";
import { epoch, seconds, span, when } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { amountAttributes, market, minorUnitsOf } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

const KINDS = { JOB_KIND_RIDE: gettext("Rides"), JOB_KIND_DELIVERY: gettext("Deliveries") };
const OWN = {
  JOB_KIND_RIDE: gettext("Custom prices for rides"),
  JOB_KIND_DELIVERY: gettext("Custom prices for deliveries"),
};

/**
 * Append a tariff's name to a title, to distinguish it from other tariffs of the same kind.
 * @param {string} title
 * @param {api.Tariff} tariff
 */
const titleOf = (title, { name }) => (name ? `${title} · ${name}` : title);

async function zoneNames() {
  const { features = [] } = await loadZones();
  return [...new Set(features.map(({ properties }) => properties?.name).filter(Boolean))];
}

/** Return the control for a field of the tariffs that `editors` return. `steps` is the field's path within that list. */
function findControl(editors, path) {
  const [index, ...steps] = path;
  const rows = editors.flatMap((editor) => editor.read().map((tariff) => ({ editor, tariff })));
  if (!rows[index]) return undefined;

  // Of two tariffs that clash, the server reports the later one. That may be the standard tariff, which is not at fault.
  const { kind, name } = rows[index].tariff;
  const rivals = rows.filter(({ tariff }) => tariff.kind === kind);
  if (steps[0] === "kind") return rivals.find(({ tariff }) => !hasConditions(tariff))?.editor.find(steps);
  if (!steps.length) return rivals.find(({ tariff }) => tariff.name === name).editor.find(steps);
  return rows[index].editor.find(steps);
}

/** Mark the fields that a request was rejected for, and throw an error with whatever has no field. */
function showProblem(problem, findField) {
  const violations = violationsOf(problem);
  if (!violations.length) throw new Error(policyMessage(problem));

  const marked = new Set();
  const others = violations.filter(({ steps, sentence }) => {
    const control = findField(steps);
    if (control && !marked.has(control)) markInvalid(control, sentence);
    if (control) marked.add(control);
    return !control;
  });
  [...marked][0]?.focus();
  throw new Error(others.map(withPlace).join(" ") || gettext("Check the marked fields."));
}

/**
 * Open and return a form dialog. `save(form)` resolves to a confirmation message, or to "" to keep the dialog open.
 * `findField(steps)` returns the control for a field of the request, if there is one.
 */
function openForm({ title, hint, content, version = 0, findField }, save) {
  const error = errorLine();
  const onsubmit = attempting(error, async () => {
    clearMarks(form);
    const done = await save(form).catch((problem) => showProblem(problem, findField));
    if (!done) return;
    dialog.close();
    toast(done);
  });
  const oninput = () => {
    clearMarks(form);
    error.textContent = "";
  };
  const buttons = el(
    "div",
    { class: "buttons end" },
    version > 0 && badge(gettext("version {number}", { number: version })),
    button(gettext("Cancel"), () => dismiss(dialog)),
    el("button", { class: "primary" }, gettext("Save")),
  );
  const form = el(
    "form",
    { class: "month-tariff", onsubmit, oninput },
    el("p", { class: "quiet" }, hint),
    ...content,
    error,
    buttons,
  );
  const dialog = openDialog(title, form, form.querySelector(".tariff-editor") ? "wide" : "narrow");
  return dialog;
}

/** Open the editor for a client's tariff. Throws if the tariff can't be loaded. */
export async function openTariff(clientId) {
  const [policy, zones, { tariff }, { profile }] = await Promise.all([
    loadMarket(),
    zoneNames(),
    ask("OperationsService/GetClientTariff", { clientId }),
    ask("PeopleService/GetProfile", { personId: clientId }),
  ]);
  const discount = fieldsOf([["discountBasisPoints", gettext("Discount in %"), numberOf(100, 100)]], tariff);
  const warning = gettext(
    "You fund the discount: courier pay stays the same. Any pay above the fare is held for review unless GPS data confirms the trip.",
  );
  const content = [...discount.elements, el("p", { class: "notice" }, warning)];
  const editors = [...new Set(policy.fares.map(({ kind }) => kind))].flatMap((kind) => {
    const usual = policy.fares.filter((fare) => fare.kind === kind);
    const own = (tariff.fares ?? []).filter((fare) => fare.kind === kind);
    const onchange = () => {
      for (const { element } of ofKind) element.disabled = !isOwn.checked;
    };
    const isOwn = el("input", { type: "checkbox", checked: own.length > 0, onchange });
    content.push(el("label", { class: "check" }, isOwn, el("strong", {}, OWN[kind])));
    const ofKind = (own.length ? own : usual).map((fare, _, fares) => {
      const replaced = usual.find(({ name }) => name === fare.name) ?? usual.at(-1);
      const editor = tariffEditor(titleOf(OWN[kind], fare), fare, zones, { usual: replaced, isCopy: !own.length });
      content.push(fares.length > 1 && el("h3", {}, titleOf(KINDS[kind], fare)), editor.element);
      return editor;
    });
    onchange();
    return ofKind;
  });
  const reason = el("input", { required: true, maxlength: 400 });
  content.push(field(gettext("Reason"), reason, gettext("Visible to the client.")));
  const title = gettext("Tariff for {name}", { name: profile?.displayName || clientId });
  const hint = gettext(
    "Prices are in {currency}, include tax and apply to new jobs. Courier pay is still set by the policy.",
    { currency: market.currency.code },
  );
  const enabled = () => editors.filter(({ element }) => !element.disabled);
  const findField = ([list, ...steps]) => list === "fares" && findControl(enabled(), steps);
  openForm({ title, hint, content, version: tariff.version, findField }, async (form) => {
    const request = {
      operatorId: viewerId(),
      reason: reason.value,
      clientId,
      fares: enabled().flatMap(({ read }) => read()),
      clearFares: true,
      discountBasisPoints: discount.read().discountBasisPoints ?? 0,
      basedOnVersion: tariff.version ?? 0,
    };
    await write("OperationsService/SetClientTariff", request, form);
    return gettext("Tariff saved.");
  });
}

/** Return the policy to edit. Publishing replaces an announced policy, so keep its changes and any later start date. */
export async function latestPolicy() {
  const { policy, announced, announcedChange } = await ask("OversightService/GetPolicy");
  const notice = seconds(policy.noticePeriod);
  const isLater = announced && epoch(announced.effectiveTime) > market.time + notice + 60;
  const effectiveTime = isLater ? announced.effectiveTime : undefined;
  return { policy: announced?.policy ?? policy, notice, effectiveTime, pending: announcedChange?.summary ?? [] };
}

export const pendingNote = () => gettext("The pending changes are included, and take effect at the same time.");

/**
 * Open a form that previews the result of `read()` as the policy's `name` field, and publishes it once confirmed.
 * `find(steps)` returns the control for a path within that field. `edited` comes from latestPolicy.
 */
function openPolicyForm({ title, hint, content, name, read, find }, edited, onPublished) {
  const wait = edited.effectiveTime ? epoch(edited.effectiveTime) - market.time : edited.notice;
  const start = wait
    ? gettext("Changes take effect {duration} after you publish them.", { duration: span(wait) })
    : gettext("Changes take effect immediately.");
  const preview = policyPreview({ withChanges: true });
  let previewed = "";
  let edits = 0;
  const shown = JSON.stringify(read());
  const settings = {
    title,
    hint: `${hint} ${start} ${edited.pending.length ? pendingNote() : ""}`,
    content: [...content, preview.element],
    findField: ([field, ...steps]) => field === name && find(steps),
  };
  const dialog = openForm(settings, async (form) => {
    if (JSON.stringify(read()) === shown) throw new Error(gettext("Nothing changes."));
    const { policy, effectiveTime } = await latestPolicy();
    const draft = { ...policy, [name]: read() };
    if (previewed !== JSON.stringify(draft)) {
      const editsBefore = edits;
      await preview.show(draft);
      if (edits > editsBefore) return ""; // which has cancelled the preview
      previewed = JSON.stringify(draft);
      submit.textContent = gettext("Publish");
      preview.element.scrollIntoView({ block: "start" });
      return "";
    }
    const basedOn = { ...policy, [name]: edited.policy[name] };
    const request = { operatorId: viewerId(), policy: draft, basedOn, effectiveTime };
    const response = await write("OversightService/SetPolicy", request, form);
    onPublished();
    return gettext("Published. It takes effect at {time}.", { time: when(response.effectiveTime) });
  });
  const submit = dialog.querySelector("button.primary");
  dialog.addEventListener("close", preview.clear);
  dialog.addEventListener("input", () => {
    edits += 1;
    previewed = "";
    preview.clear();
    submit.textContent = gettext("Save");
  });
}

/** Open the editor for the market's tariffs. `name` is "fares" or "pays". Throws if they can't be loaded. */
export async function openMarketTariff(name, onPublished) {
  const [edited, zones] = await Promise.all([latestPolicy(), zoneNames()]);
  const list = el("div", { class: "stack" });
  const editors = new Map();
  const inOrder = () => [...list.children].map((section) => editors.get(section));
  /** @param {api.Tariff} tariff */
  const sectionOf = (tariff, isNew = false) => {
    const title = isNew ? gettext("New tariff") : titleOf(KINDS[tariff.kind], tariff);
    const editor = tariffEditor(title, tariff, zones, { isPay: name === "pays", isNew });
    const edit = (change) => () => {
      change();
      list.dispatchEvent(new Event("input", { bubbles: true })); // discards the preview
    };
    const action = (text, change) => button(text, edit(change), { class: "small" });
    const add = () => {
      const added = sectionOf({ ...editor.entered(), name: "" }, true);
      section.before(added);
      added.querySelector("input").focus();
    };
    const actions =
      isNew || hasConditions(tariff)
        ? [
            action(gettext("Move up"), () => section.previousElementSibling?.before(section)),
            action(gettext("Remove this tariff"), () => section.remove()),
          ]
        : [action(gettext("Add a class or time of day"), add)];
    const section = el(
      "section",
      { class: "stack" },
      el("h3", {}, title),
      editor.element,
      el("div", { class: "buttons" }, ...actions),
    );
    editors.set(section, editor);
    return section;
  };
  list.append(...edited.policy[name].map((tariff) => sectionOf(tariff)));
  const form = {
    title: name === "fares" ? gettext("Edit fares") : gettext("Edit pay"),
    hint: gettext("Amounts are in {currency}. Each new job gets the first tariff that fits.", {
      currency: market.currency.code,
    }),
    content: [list],
    name,
    read: () => inOrder().flatMap(({ read }) => read()),
    find: (steps) => findControl(inOrder(), steps),
  };
  openPolicyForm(form, edited, onPublished);
}

/** Open the editor for the market's hourly wage. Throws if the policy can't be loaded. */
export async function openMarketWage(onPublished) {
  const edited = await latestPolicy();
  const { employment } = edited.policy;
  const wage = el("input", {
    ...amountAttributes(),
    required: true,
    autofocus: true,
    value: typedAmount(employment?.hourlyWage),
  });
  const label = gettext("Gross hourly wage in {currency}", { currency: market.currency.code });
  const form = {
    title: gettext("Edit wage"),
    hint: gettext("Applies from the next shift to couriers without an individual wage."),
    content: [field(label, wage, gettext("Enter 0 to pay couriers per job."))],
    name: "employment",
    read: () => ({ ...employment, hourlyWage: minorUnitsOf(wage.value) }),
    find: () => wage,
  };
  openPolicyForm(form, edited, onPublished);
}
