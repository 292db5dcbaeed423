// Sections shared by the job and people panels.
import { ask } from "/assets/shared/calls.js";
import { attempting, button, el, errorLine, withWhy } from "/assets/shared/elements.js";
import { shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

const PAGE = 12;

/** Create a panel section with a heading. */
export const part = (title, ...children) => el("section", { class: "stack" }, el("h3", {}, title), ...children);

/**
 * Load the history section for a job or courier. `subject` is {jobId} or {courierId}.
 * @param {api.GetTimelineRequest} subject
 */
export async function historyPart(subject) {
  const list = el("ol", { id: "timeline" });
  const problem = errorLine();
  let pageToken = "";
  const load = async () => {
    const { entries = [], nextPageToken = "" } = await ask("OperationsService/GetTimeline", {
      ...subject,
      pageSize: PAGE,
      pageToken,
    });
    list.append(
      ...entries
        .filter(({ event }) => event !== "change_quoted") // an open edit form gets a quote for every keystroke
        .filter(({ sentence }, place) => sentence !== entries[place - 1]?.sentence)
        .map(({ time, headline, explanation }) =>
          el("li", {}, el("time", { datetime: time, class: "quiet" }, shortTime(time)), withWhy(headline, explanation)),
        ),
    );
    pageToken = nextPageToken;
    earlier.hidden = !pageToken;
    if (list.children.length > PAGE) list.dataset.inUse = "";
  };
  const earlier = button(gettext("Show earlier entries"), attempting(problem, load), { class: "small" });
  await load().catch((error) => {
    if (error.code !== "not_found") throw error; // a new courier has no history
  });
  return list.children.length ? part(gettext("History"), list, problem, earlier) : null;
}
