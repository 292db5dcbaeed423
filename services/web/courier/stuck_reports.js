// The card for a report that keeps failing even though the phone is online. It shows the cause and what to do.
import { confirmAction } from "/assets/courier/offers.js";
import * as outbox from "/assets/courier/outbox.js";
import { photoField, smaller } from "/assets/courier/proofs.js";
import { sync } from "/assets/courier/shift.js";
import { attempting, button, el, errorLine } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

function causeOf(report, { status }) {
  if (status === 413) return gettext("“{report}” is too large for the server.", { report });
  if (status) return gettext("The server does not accept “{report}” (error {status}).", { report, status });
  return gettext("The transfer of “{report}” keeps breaking off.", { report });
}

/** Create the card for an entry in `outbox.stuck`. */
export function stuckCard(entry) {
  const problem = errorLine();
  const send = async (content) => {
    await outbox.retry(entry, content);
    await sync();
    if (outbox.stuck.has(entry)) throw new Error(gettext("It is still not sent. If this goes on, call an operator."));
  };
  const sendAgain = attempting(problem, () => send());
  const sendSmaller = attempting(problem, async () => send(await smaller(entry.request.content)));
  const askForPhoto = () => {
    const photo = photoField();
    const sentence = gettext("It replaces the photo that was not sent.");
    confirmAction(gettext("Send a new photo"), sentence, async () => send(await photo.read()), photo.element);
  };
  const askToUndo = () =>
    confirmAction(
      gettext("Undo the report"),
      gettext("This deletes the report and your later ones about this job. Call an operator first."),
      () => outbox.discard(entry).then(sync),
    );
  return el(
    "section",
    { class: "card question bad stack", "aria-label": gettext("Report not sent") },
    el("h2", {}, gettext("Report not sent")),
    el("p", {}, causeOf(entry.label ?? gettext("Go offline"), outbox.stuck.get(entry))),
    el("p", { class: "quiet" }, gettext("It stays on this phone, and the page keeps trying. Other jobs go on.")),
    problem,
    el(
      "div",
      { class: "buttons" },
      entry.request.content && button(gettext("Send a smaller picture"), sendSmaller, { class: "primary" }),
      button(gettext("Send again"), sendAgain),
      entry.request.kind === "PROOF_KIND_PHOTO" && button(gettext("Send a new photo"), askForPhoto),
      entry.jobId && button(gettext("Undo the report"), askToUndo),
    ),
  );
}
