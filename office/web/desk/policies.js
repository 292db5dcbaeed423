// The Policy tab: compares an edit or a preset with the policy in force, and publishes it with a notice period.

import { policyMessage } from "/assets/month/policy_errors.js";
import { changeTable, policyPreview } from "/assets/month/policy_preview.js";
import { latestPolicy, openMarketTariff, openMarketWage, pendingNote } from "/assets/month/tariff.js";
import { ask, learnPolicy } from "/assets/shared/calls.js";
import { $, attempting, button, choice, choose, el } from "/assets/shared/elements.js";
import { epoch, seconds, span, when } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

const preview = policyPreview();
// The request that publishes the compared policy. The server rejects it if it would overwrite a newer one.
let draft = null;
let notice = 0;

function say(text, isError = false) {
  $("policy-error").textContent = isError ? text : "";
  $("policy-status").textContent = isError ? "" : text;
}

/**
 * List the changes that have been announced, with a button that withdraws them.
 * @param {api.Policy} policy
 * @param {api.AnnouncedPolicy} announced
 * @param {api.PolicyChange} change
 */
function pendingParts(policy, announced, { summary = [] } = {}) {
  const caption = gettext("Pending: takes effect at {time}", { time: when(announced.effectiveTime) });
  const name = gettext("Withdraw the pending change");
  const withdraw = attempting($("policy-error"), async () => {
    if (!(await choose(name, [changeTable(caption, summary)], { confirm: gettext("Confirm") }))) return;
    await write("OversightService/SetPolicy", { operatorId: viewerId(), policy, basedOn: announced.policy });
    changed();
    await showPolicy();
  });
  return [changeTable(caption, summary), el("div", {}, button(name, withdraw, { class: "danger" }))];
}

/** Load and show the policy in force and the list of presets. */
export async function showPolicy() {
  try {
    const [{ policy, announced, announcedChange, prices }, { presets = [] }] = await Promise.all([
      ask("OversightService/GetPolicy", {}),
      ask("OversightService/ComparePolicy", {}),
    ]);
    notice = seconds(policy.noticePeriod);
    learnPolicy(announced?.policy ?? policy);
    $("policy-now").textContent = [
      gettext("Current policy: “{name}”, version {version}.", policy),
      notice
        ? gettext("Changes take effect {duration} after you publish them.", { duration: span(notice) })
        : gettext("Changes take effect immediately."),
    ].join(" ");
    $("policy-pending").replaceChildren(...(announced ? pendingParts(policy, announced, announcedChange) : []));
    $("policy-rules").replaceChildren(...prices.map((paragraph) => el("li", {}, paragraph)));
    const base = $("policy-base").value;
    $("policy-base").replaceChildren(
      ...choice({}, [["", gettext("the current policy")], ...presets.map((name) => [name, name])]).children,
    );
    $("policy-base").value = base;
  } catch (problem) {
    say(policyMessage(problem), true);
  }
}

async function compare(event) {
  event.preventDefault();
  changed();
  try {
    const { policy: basedOn, effectiveTime, pending } = await latestPolicy();
    const { policy, summary = [] } = await ask("OversightService/ComparePolicy", {
      preset: $("policy-base").value,
      changes: $("policy-changes").value,
    });
    draft = { operatorId: viewerId(), policy, basedOn, effectiveTime };
    const withdrawn = pending
      .filter(({ label }) => !summary.some((row) => row.label === label))
      .map((row) => ({ ...row, after: row.before, meaning: gettext("The pending change is withdrawn.") }));
    const rows = JSON.stringify(summary) === JSON.stringify(pending) ? [] : [...withdrawn, ...summary];
    const wait = effectiveTime ? epoch(effectiveTime) - market.time : notice;
    $("policy-difference").replaceChildren(changeTable(gettext("What changes"), rows));
    $("publish").textContent = wait
      ? gettext("Publish (takes effect in {duration})", { duration: span(wait) })
      : gettext("Publish (takes effect now)");
    $("policy-difference").hidden = !rows.length;
    if (!rows.length) return say(gettext("Nothing changes."));
    if (pending.length) say(pendingNote());
    await preview.show(policy);
    if (draft?.policy === policy) $("publish").hidden = false;
  } catch (problem) {
    changed();
    say(policyMessage(problem), true);
  }
}

async function publish() {
  try {
    const response = await write("OversightService/SetPolicy", draft, $("policy-changes").form);
    changed();
    $("policy-base").value = "";
    say(gettext("Published. It takes effect at {time}.", { time: when(response.effectiveTime) }));
    await showPolicy();
  } catch (problem) {
    say(policyMessage(problem), true);
  }
}

/** Discard the comparison after the form changes. */
function changed() {
  draft = null;
  preview.clear();
  $("publish").hidden = $("policy-difference").hidden = true;
  say("");
}

export function startPolicies() {
  const published = () => {
    changed();
    showPolicy();
  };
  for (const name of ["fares", "pays"])
    $(`edit-${name}`).addEventListener(
      "click",
      attempting($("policy-error"), () => openMarketTariff(name, published)),
    );
  $("edit-wage").addEventListener(
    "click",
    attempting($("policy-error"), () => openMarketWage(published)),
  );
  $("publish").before(preview.element);
  $("policy-changes").placeholder = '[offers]\ntime_to_answer = "45s"';
  $("policy-form").addEventListener("submit", compare);
  $("policy-form").addEventListener("input", changed);
  $("publish").addEventListener("click", publish);
}
