// The confirmation dialog for an intervention, with its fields, a preview of its effects and the reason.

import { board, nameOf, numberOf } from "/assets/desk/board.js";
import { showChanges } from "/assets/desk/changes.js";
import { ask, requestId } from "/assets/shared/calls.js";
import { attempting, button, el, errorLine, field, findInvalid, openDialog, toast } from "/assets/shared/elements.js";
import { capital } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

/** @import { About, Fields } from "/assets/desk/action_fields.js" */

/**
 * @typedef {object} Action
 * @property {string} name
 * @property {string} [kind]
 * @property {api.MethodOf<"OperationsService">} [method]
 * @property {(about: About) => unknown} [possible]
 * @property {(about: About) => object} [subject]
 * @property {(about: About) => Fields<object>} [fields]
 * @property {(job: api.Job) => unknown} [form]
 * @property {boolean} [hasPreview] Whether the action's own method returns warnings for a preview.
 * @property {string[]} [reasons]
 * @property {string} [effect]
 */

const PREVIEW_MS = 250;

/**
 * Open the dialog for one of the actions in actions.js.
 * @param {Omit<Action, "subject"> & { subject: object }} action
 * @param {About} about
 */
export function openAction(action, about) {
  /** @type {ReturnType<Action["fields"]>} */
  const more = action.fields?.(about) ?? { controls: [], values: () => ({}) };
  const problem = errorLine();
  const effects = el("ul", { class: "effects" }, action.effect && el("li", {}, action.effect));
  const reason = el("input", { maxlength: 400, autocomplete: "off" });
  // `accepted` lists the constraint violations found by the preview, which the operator accepts by confirming.
  let accepted = [];
  let previews = 0;
  let timer = 0;
  const canPreview = !action.method || action.hasPreview;
  const request = (text) => ({
    operatorId: viewerId(),
    reason: text,
    kind: action.method ? undefined : /** @type {api.InterventionKind} */ (`INTERVENTION_KIND_${action.kind}`),
    ...action.subject,
    ...more.values(accepted),
  });
  const method = /** @type {"OperationsService/Intervene"} */ (`OperationsService/${action.method ?? "Intervene"}`);
  // A dedicated method has no results, and throws if the request is rejected.
  const withDefaults = (response) => ({ results: action.method ? [{}] : [], warnings: [], ...response });
  /** @returns {Promise<api.InterveneResponse>} */
  const askForPreview = async () =>
    withDefaults(await ask(method, { ...request("preview"), requestId: requestId(), preview: true }));
  /** @param {api.InterventionResult} result */
  const refusal = (result, many) => {
    const sentence = more.refusals?.[result.errorReason] ?? result.error;
    return many ? `${titleOf(result.id, about)}: ${sentence}` : capital(sentence);
  };

  function allow(isPossible) {
    submit.disabled = !isPossible;
  }

  /** Preview the action. Constraint violations that an operator may accept are listed as effects. */
  async function preview() {
    const own = ++previews;
    accepted = [];
    if (findInvalid(form)) {
      effects.replaceChildren();
      allow(true);
      return; // confirming will highlight the invalid field
    }
    try {
      let { results, warnings } = await askForPreview();
      if (own !== previews) return;
      accepted = [...new Set(results.flatMap((result) => result.brokenConstraints ?? []))];
      if (accepted.length) ({ results, warnings } = await askForPreview());
      if (own !== previews) return;
      effects.replaceChildren(
        ...warnings.map((text) => el("li", {}, el("strong", {}, text))),
        ...results.flatMap((result) =>
          result.error
            ? [el("li", { class: "error" }, refusal(result, results.length > 1))]
            : (result.effects ?? []).map((text) => el("li", {}, text)),
        ),
      );
      effects.classList.toggle("warn", accepted.length + warnings.length > 0);
      problem.textContent = results.length ? "" : gettext("No matches.");
      allow(results.some((result) => !result.error));
    } catch (error) {
      if (own === previews) {
        effects.replaceChildren();
        problem.textContent = error.message;
        allow(true);
      }
    }
  }

  function changed(event) {
    if (!canPreview || event?.target === reason) return;
    previews += 1;
    allow(false);
    clearTimeout(timer);
    timer = setTimeout(preview, event ? PREVIEW_MS : 0);
  }

  async function act(text) {
    if (!text) {
      reason.focus();
      throw new Error(gettext("Choose or enter a reason."));
    }
    /** @type {api.InterveneResponse} */
    const { results } = await write(method, request(text), form, more.isCurrent).then(withDefaults, (error) => {
      showChanges(); // so that the panel is up to date if the operator closes the dialog
      throw error;
    });
    const refused = results.filter((result) => result.error).map((result) => refusal(result, results.length > 1));
    if (refused.length && refused.length === results.length) {
      await preview();
      throw new Error(refused.join(" "));
    }
    await showChanges();
    if (!refused.length) {
      dialog.close();
      toast(gettext("{action}: done.", { action: action.name }));
      return;
    }
    form.replaceWith(
      el("p", { role: "status" }, gettext("Done, with these exceptions:")),
      el("ul", { class: "effects notice warn" }, ...refused.map((sentence) => el("li", {}, sentence))),
    );
  }

  function useReason(text) {
    reason.value = text;
    if (!more.useReason) return;
    more.useReason(text);
    changed();
  }

  const confirm = attempting(problem, () => act(reason.value.trim()));
  const usual = (action.reasons ?? []).map((text) => button(text, () => useReason(text)));
  const submit = el("button", { class: "primary" }, gettext("Confirm"));
  const written = field(gettext("Reason"), reason, gettext("Visible to the people involved."));
  written.children[0].after(el("div", { class: "joined" }, reason, submit));
  effects.classList.add("notice");
  const form = el(
    "form",
    { "aria-label": action.name, onsubmit: confirm, oninput: changed },
    ...more.controls,
    el("div", { role: "status" }, effects),
    problem,
    usual.length > 0 && el("fieldset", { class: "reasons" }, el("legend", {}, gettext("Common reasons")), ...usual),
    written,
  );
  const dialog = openDialog(`${action.name}: ${about.title}`, form, "narrow");
  changed();
}

/**
 * @param {string} id
 * @param {About} about
 */
function titleOf(id, { jobs = [] }) {
  const job = jobs.find(({ jobId }) => jobId === id) ?? board.jobs.get(id);
  return job ? numberOf(job) : nameOf(id);
}
