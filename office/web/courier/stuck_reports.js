// The card for a report that keeps failing even though the phone is online. It shows the cause and what to do.
import { confirmAction } from "/assets/courier/offers.js";
import * as outbox from "/assets/courier/outbox.js";
import { photoField, smaller } from "/assets/courier/proofs.js";
import { sync } from "/assets/courier/shift.js";
import { attempting, button, el, errorLine } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

function causeOf(report, { status }) {
  if (status === 413) return gettext("“{report}” is too large to send.", { report });
  if (status) return gettext("Couldn’t send “{report}” (error {status}).", { report, status });
  return gettext("The connection keeps dropping while sending “{report}”.", { report });
}

/** Create the card for an entry in `outbox.stuck`. */
export function stuckCard(entry) {
  const problem = errorLine();
  const send = async (content) => {
    await outbox.retry(entry, content);
    await sync();
    if (outbox.stuck.has(entry))
      throw new Error(gettext("Sending failed again. If this keeps happening, call an operator."));
  };
  const sendAgain = attempting(problem, () => send());
  const sendSmaller = attempting(problem, async () => send(await smaller(entry.request.content)));
  const askForPhoto = () => {
    const photo = photoField();
    const sentence = gettext("This replaces the photo that couldn’t be sent.");
    confirmAction(gettext("Send a new photo"), sentence, async () => send(await photo.read()), photo.element);
  };
  const askToUndo = () =>
    confirmAction(
      gettext("Undo report"),
      gettext("This deletes the report and any later reports for this job. Call an operator first."),
      () => outbox.discard(entry).then(sync),
    );
  return el(
    "section",
    { class: "card question bad stack", "aria-label": gettext("Report not sent") },
    el("h2", {}, gettext("Report not sent")),
    el("p", {}, causeOf(entry.label ?? gettext("Go offline"), outbox.stuck.get(entry))),
    el(
      "p",
      { class: "quiet" },
      gettext("The report is saved on your phone, and we’ll keep trying to send it. Your other jobs aren’t affected."),
    ),
    problem,
    el(
      "div",
      { class: "buttons" },
      entry.request.content && button(gettext("Send a smaller picture"), sendSmaller, { class: "primary" }),
      button(gettext("Send again"), sendAgain),
      entry.request.kind === "PROOF_KIND_PHOTO" && button(gettext("Send a new photo"), askForPhoto),
      entry.jobId && button(gettext("Undo report"), askToUndo),
    ),
  );
}
