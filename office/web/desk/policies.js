// The Policy tab: compares an edit or a preset with the policy in force, and publishes it with a notice period.
import { policyPreview } from "/assets/month/policy_preview.js";
import { openMarketTariff, openMarketWage } from "/assets/month/tariff.js";
import { ask, requestId } from "/assets/shared/calls.js";
import { $, attempting, choice, el, table } from "/assets/shared/elements.js";
import { seconds, span, when } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { viewerId } from "/assets/shared/session.js";

const preview = policyPreview();
let draftPolicy = null;
// The latest published policy at comparison time. The server rejects the draft if it would overwrite a newer one.
let basedOn = null;
let id = "";
let notice = 0;

function say(text, isError = false) {
  $("policy-error").textContent = isError ? text : "";
  $("policy-status").textContent = isError ? "" : text;
}

/** Load and show the policy in force and the list of presets. */
export async function showPolicy() {
  try {
    const [{ policy, announced, prices }, { presets = [] }] = await Promise.all([
      ask("OversightService/GetPolicy", {}),
      ask("OversightService/ComparePolicy", {}),
    ]);
    notice = seconds(policy.noticePeriod);
    $("policy-now").textContent = [
      gettext("Current policy: “{name}”, version {version}.", policy),
      notice
        ? gettext("Changes take effect {duration} after you publish them.", { duration: span(notice) })
        : gettext("Changes take effect immediately."),
      announced &&
        gettext("“{name}” takes effect at {time}. Publishing again will replace it.", {
          name: announced.policy.name,
          time: when(announced.effectiveTime),
        }),
    ].join(" ");
    $("policy-rules").replaceChildren(...prices.map((paragraph) => el("li", {}, paragraph)));
    $("policy-base").replaceChildren(
      ...choice({}, [["", gettext("the current policy")], ...presets.map((name) => [name, name])]).children,
    );
    $("policy-base").value = "";
  } catch (problem) {
    say(problem.message, true);
  }
}

async function compare(event) {
  event.preventDefault();
  changed();
  try {
    const { policy: inForce, announced } = await ask("OversightService/GetPolicy");
    const { policy, differences = [] } = await ask("OversightService/ComparePolicy", {
      preset: $("policy-base").value,
      changes: $("policy-changes").value,
    });
    [draftPolicy, basedOn, id] = [policy, announced?.policy ?? inForce, requestId()];
    const rows = differences.map((row) => [
      row.parameter,
      row.before || gettext("not set"),
      row.after || gettext("not set"),
      row.meaning ?? "",
    ]);
    $("policy-difference").replaceChildren(
      table(
        gettext("What changes"),
        [gettext("parameter"), gettext("in force"), gettext("new"), gettext("meaning")],
        rows,
      ),
    );
    $("publish").textContent = notice
      ? gettext("Publish (takes effect in {duration})", { duration: span(notice) })
      : gettext("Publish (takes effect now)");
    $("policy-difference").hidden = !rows.length;
    say(rows.length ? "" : gettext("Nothing changes."));
    if (!rows.length) return;
    await preview.show(policy);
    if (draftPolicy === policy) $("publish").hidden = false;
  } catch (problem) {
    changed();
    say(problem.message, true);
  }
}

async function publish() {
  try {
    const response = await ask("OversightService/SetPolicy", {
      requestId: id,
      operatorId: viewerId(),
      policy: draftPolicy,
      basedOn,
    });
    changed();
    say(gettext("Published. It takes effect at {time}.", { time: when(response.effectiveTime) }));
    await showPolicy();
  } catch (problem) {
    say(problem.message, true);
  }
}

/** Discard the comparison after the form changes. */
function changed() {
  draftPolicy = null;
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
