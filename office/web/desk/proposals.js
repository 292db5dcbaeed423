// Proposals, in which a round suggests an hourly-paid courier for jobs, and the button that assigns them.

import { giveProposed } from "/assets/desk/actions.js";
import { board, nameOf } from "/assets/desk/board.js";
import { showChanges } from "/assets/desk/changes.js";
import { ask } from "/assets/shared/calls.js";
import { attempting, button, el, errorLine } from "/assets/shared/elements.js";
import { capital } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

/** Return the proposal that includes a job, if any. */
export function proposalFor(jobId) {
  const need = board.needs.find(({ kind, jobIds }) => kind === "proposal" && jobIds.includes(jobId));
  return need && { jobIds: need.jobIds, courierId: need.courier, name: nameOf(need.courier) };
}

/** Assign the jobs. If that would break a promise or a limit, open the standard confirmation dialog instead. */
async function assign(proposal) {
  const { results } = await write("OperationsService/Intervene", {
    operatorId: viewerId(),
    kind: "INTERVENTION_KIND_ASSIGN_JOB",
    reason: gettext("Suggested by the system"),
    jobIds: proposal.jobIds,
    asTour: true,
    assignment: { courierId: proposal.courierId, mode: "ASSIGNMENT_MODE_OFFER" },
  });
  const [{ error, brokenConstraints }] = results;
  if (brokenConstraints) return giveProposed(proposal);
  if (error) throw new Error(capital(error));
  await showChanges();
}

/** Create a proposal's line, with its Assign button. */
export function proposalLine(proposal) {
  const { jobIds, name } = proposal;
  const problem = errorLine();
  const size = jobIds.length > 1 && ` · ${ngettext("{count} job", "{count} jobs", jobIds.length)}`;
  return el(
    "div",
    { class: "proposal" },
    el(
      "div",
      { class: "line" },
      el("strong", {}, gettext("Proposed: {name}", { name }), size),
      button(
        gettext("Assign"),
        attempting(problem, () => assign(proposal)),
        { class: "small primary" },
      ),
    ),
    problem,
  );
}

/** Create a panel notice that shows and explains the proposal for a job. */
export async function proposalNotice(jobId) {
  const proposal = proposalFor(jobId);
  // Ignore errors, because another operator may have assigned the job in the meantime.
  const why = proposal && (await ask("TransparencyService/ExplainWait", { jobId }).catch(() => null));
  return why && el("div", { class: "notice stack" }, proposalLine(proposal), el("p", {}, why.sentence));
}
