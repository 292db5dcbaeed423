// Sends the pages' writes, so that a lost response neither repeats a write nor hides it.
import { ask, reasonOf, requestId, unreachableError } from "/assets/shared/calls.js";
import { button, el, factList, openDialog } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const REUSED = "REQUEST_ID_REUSED";
const TIMEOUT_MS = 30_000;
// A reopened form or a redrawn button continues an unanswered attempt for this long.
const REMEMBERED_MS = 600_000;
// The request fields that say what a write is about.
const SUBJECT = "kind jobId jobIds courierId courierIds personId periods seriesId reviewId decisionId zone selection";
// The attempts that may or may not have taken effect, by method and subject. They share one request ID.
const unanswered = new Map();

/** Return the entries of `values` that differ from `before`, so that a form sends only what its author changed. */
export const changedValues = (before, values) =>
  Object.fromEntries(Object.entries(values).filter(([name, value]) => value !== before[name]));

/** Return [label, value] for each of a form's fields, as the user sees it. */
const factsOf = (form) =>
  [...form.elements]
    .filter((control) => control.labels?.length && !control.closest("[hidden], :disabled"))
    .map((control) => [
      control.ariaLabel ?? control.labels[0].textContent,
      control.matches("[type=checkbox], [type=radio]")
        ? control.checked && "✓"
        : (control.selectedOptions?.[0]?.text ?? control.value),
    ]);

function continues(attempt, earlier) {
  if (attempt.form && attempt.form === earlier.form) return true;
  const isAlike = attempt.form || JSON.stringify(attempt.request) === JSON.stringify(earlier.request);
  return isAlike && attempt.timeMs - earlier.timeMs < REMEMBERED_MS;
}

/**
 * Send the attempts in turn, skipping those for which the server has used the ID for other content.
 * @param {api.Method} method
 */
async function sendUntilAnswered(method, attempts) {
  for (const sent of attempts) {
    try {
      /** @type {object} */
      const response = await ask(method, { ...sent.request, requestId: sent.id }, AbortSignal.timeout(TIMEOUT_MS));
      if (!response.results?.some(({ errorReason }) => errorReason === REUSED)) return { sent, response };
    } catch (problem) {
      if (reasonOf(problem) !== REUSED) throw explained(problem);
    }
  }
  return {};
}

/** Return an error as it is if the server has rejected the request. Otherwise, add that the outcome is unknown. */
function explained(problem) {
  const isFromServer = problem.details?.length > 0;
  if (isFromServer && problem.status < 499) return problem;
  const advice = gettext("This may already be saved. If you try again, it won’t be saved twice.");
  return Object.assign(new Error(`${(isFromServer ? problem : unreachableError()).message} ${advice}`), {
    mayBeSaved: true,
  });
}

function showSaved(facts, isSameForm) {
  const text = el(
    "p",
    {},
    isSameForm
      ? gettext("Your earlier attempt was saved with these details. Your later changes were not.")
      : gettext("An earlier attempt was saved with these details. What you have just entered is not saved yet."),
  );
  const close = button(gettext("Done"), () => dialog.close(), { class: "primary" });
  const content = [text, factList(facts), el("div", { class: "buttons end" }, close)];
  const dialog = openDialog(gettext("Already saved"), content, "narrow");
  return new Promise((resolve) => dialog.addEventListener("close", resolve));
}

/**
 * Call a method that changes something. Until the server confirms it, later attempts keep the request ID, even after
 * edits. If an earlier attempt turns out to have taken effect, show its values and resolve to its response.
 * @template {api.Method} M
 * @param {M} method
 * @param {api.Request<M>} request
 * @param {HTMLFormElement} [form] The form that the request comes from, if any.
 * @param {() => Promise<boolean>} [isCurrent] Whether the record that the form shows is still the same.
 * @returns {Promise<api.Response<M>>}
 */
export async function write(method, request, form = null, isCurrent = async () => true) {
  const key = method + JSON.stringify(request, SUBJECT.split(" "));
  const attempt = { request, form, facts: form && factsOf(form), timeMs: Date.now(), id: "" };
  const earlier = (unanswered.get(key) ?? []).filter((other) => continues(attempt, other));
  attempt.id = earlier[0]?.id ?? requestId();
  if (!earlier.length && !(await isCurrent()))
    throw new Error(gettext("This has changed since you opened it. Close it, and check the new values."));

  unanswered.set(key, [...earlier, attempt]);
  const { sent, response } = await sendUntilAnswered(method, [attempt, ...earlier]).catch((problem) => {
    if (!problem.mayBeSaved) unanswered.set(key, earlier); // a rejection says nothing about the earlier attempts
    throw problem;
  });
  const isRefused = response?.results?.length && response.results.every(({ error }) => error);
  unanswered.set(key, isRefused ? earlier : []);
  if (sent === attempt) return response;

  const isSameForm = form && sent?.form === form;
  if (sent?.form && String(sent.facts) === String(attempt.facts)) return response;
  if (sent?.form) await showSaved(sent.facts, isSameForm);
  if (isSameForm) return response;
  throw new Error(gettext("This wasn’t saved, because an earlier attempt was. Send it again if you still need it."));
}
