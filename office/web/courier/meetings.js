// Notices that tell the courier who to exchange goods with after a handover.
import { el } from "/assets/shared/elements.js";
import { gettext, ngettext } from "/assets/shared/language.js";

/** @param {api.Meeting} meeting */
function sentenceOf({ gives, colleagueName: name = gettext("another courier") }, count) {
  return gives
    ? ngettext("Give {name} the goods for {count} job.", "Give {name} the goods for {count} jobs.", count, { name })
    : ngettext(
        "{name} will give you the goods for {count} job.",
        "{name} will give you the goods for {count} jobs.",
        count,
        {
          name,
        },
      );
}

/**
 * Return one notice per colleague and place, as [key, version, create].
 * @param {api.GetCourierResponse} response
 */
export function meetingNotices({ meetings = [] }) {
  const groups = new Map();
  for (const { jobId: _, ...meeting } of meetings) {
    const key = JSON.stringify(meeting);
    groups.set(key, [meeting, (groups.get(key)?.[1] ?? 0) + 1]);
  }
  return [...groups].map(([key, [meeting, count]]) => [
    key,
    count,
    () =>
      el(
        "p",
        { class: "notice" },
        el("strong", {}, sentenceOf(meeting, count)),
        " ",
        meeting.gives && meeting.place?.label,
      ),
  ]);
}
