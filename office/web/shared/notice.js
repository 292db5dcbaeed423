// A plain-language summary of the policy for couriers: the current rules, and any announced changes.
import { ask } from "/assets/shared/calls.js";
import { $, el, table } from "/assets/shared/elements.js";
import { epoch, exactTime, useTimeZone } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { money } from "/assets/shared/money.js";

// The policy is large and rarely changes, so it is polled less often than other data.
const EVERY_MS = 60_000;

const list = (sentences) => el("ul", { class: "sentences" }, ...sentences.map((sentence) => el("li", {}, sentence)));
const part = (title, sentences) => (sentences ? [el("h3", {}, title), list(sentences)] : []);
const english = (text) => el("span", { lang: "en" }, text);

/**
 * @param {api.AnnouncedPolicy} policy
 * @param {api.PolicyChange} change
 */
function showChange({ effectiveTime }, { newSentences, endingSentences, differences = [] }) {
  const rows = differences.map((row) => [
    el("div", { lang: "en" }, row.parameter, el("div", { class: "quiet" }, row.meaning ?? "")),
    ...[row.before, row.after].map((value) => (value ? english(value) : gettext("not set"))),
  ]);
  const all = table(gettext("What changes"), [gettext("parameter"), gettext("in force"), gettext("new")], rows);
  $("change").replaceChildren(
    el("h2", { id: "change-title" }, gettext("The rules change on {time}", { time: exactTime(epoch(effectiveTime)) })),
    ...part(gettext("New rules"), newSentences),
    ...part(gettext("Rules that will end"), endingSentences),
    rows.length
      ? el(
          "details",
          { open: !newSentences && !endingSentences },
          el("summary", {}, gettext("All changed settings")),
          all,
        )
      : el("p", {}, gettext("Nothing changes.")),
  );
}

/** Describe what a courier would have earned under the announced policy; "" if there is no past work to reprice. */
async function describeOwnPay(courierId, currency) {
  const { courier: { pay = {} } = {}, cannotEstimate } = await ask("OversightService/PreviewMyPay", { courierId });
  if (cannotEstimate)
    return gettext("This change may raise or lower your pay. We can’t estimate by how much from your past work.");
  if (!pay.before && !pay.after) return "";
  const amounts = { before: money(pay.before, currency), after: money(pay.after, currency) };
  return pay.before === pay.after
    ? gettext(
        "With this change, you would still have earned {after} for your last 30 days of work, excluding tips.",
        amounts,
      )
    : gettext(
        "With this change, you would have earned {after} for your last 30 days of work, compared with {before} at today’s rates. Tips aren’t included.",
        amounts,
      );
}

/**
 * Render the page's `change` and `notice` sections and keep them up to date. If ``courierId`` is given, preview the
 * effect on that courier's pay. Any ``more`` elements are appended to the notice.
 */
export function followPolicy(courierId = "", ...more) {
  let lastResponse = "";
  const load = async () => {
    const response = await ask("OversightService/GetPolicy");
    const { policy, shortNotice, announced, announcedChange = {} } = response;
    if (JSON.stringify(response) === lastResponse) return; // preserve expanded sections and selected text
    lastResponse = JSON.stringify(response);
    useTimeZone(policy.timeZone || "UTC");
    $("notice").replaceChildren(
      el("h2", { id: "notice-title" }, gettext("Courier rules at a glance")),
      list(shortNotice),
      el("p", { class: "quiet" }, gettext("Current policy: “{name}”, version {version}.", policy)),
      ...more,
    );
    if (announced) showChange(announced, announcedChange);
    $("change").hidden = !announced;
    if (announced && courierId) {
      const title = $("change").firstElementChild;
      describeOwnPay(courierId, { code: policy.currencyCode, digits: response.currencyDigits ?? 0 }).then(
        (text) => text && title.after(el("p", {}, el("strong", {}, text))),
        () => {}, // the pay preview is optional
      );
    }
  };
  const attempt = () =>
    load()
      .catch((problem) => {
        if (!lastResponse)
          $("notice").replaceChildren(el("p", { class: "error", id: "notice-title" }, problem.message));
      })
      .finally(() => {
        $("notice").hidden = false;
      });
  attempt();
  setInterval(attempt, EVERY_MS);
}
