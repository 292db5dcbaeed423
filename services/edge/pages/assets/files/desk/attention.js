// What needs attention: the state of the market in the bar, and the kinds of items that the job list shows first.
import { setNeeds } from "/assets/desk/board.js";
import { $ } from "/assets/shared/elements.js";
import { capital, words } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";

// By kind of item: its name, what its subject is, and its tone.
const KINDS = {
  stale_rounds: [gettext("no matching rounds"), "", "bad"],
  quarantined: [gettext("set aside after an error"), "", "bad"],
  alert: [gettext("firing alert"), "", "bad"],
  lost_contact: [gettext("no contact"), "job", "bad"],
  late_report: [gettext("late report"), "job", "bad"],
  cash_difference: [gettext("cash differs"), "job", "warn"],
  stuck_job: [gettext("stuck"), "job", "bad"],
  unconfirmed: [gettext("not confirmed"), "job", "bad"],
  proposal: [gettext("proposed"), "job", "warn"],
  late_job: [gettext("late"), "job", "bad"],
  long_wait: [gettext("long wait"), "job", "warn"],
  router_down: [gettext("router down or slow"), "", "warn"],
  review_due: [gettext("review due"), "review", "warn"],
  postponed_erasure: [gettext("erasure that waits"), "account", "warn"],
  stale_position: [gettext("no position"), "courier", "warn"],
};
const TITLE = document.title;

const total = (counts) => Object.values(counts).reduce((all, count) => all + count, 0);

/**
 * Return {name, tone, target} of an item. ``target``: what it is about, or null. An alert can name a job or a courier.
 */
export function describeNeed({ kind, subject, job, courier }) {
  const [name, about, tone] = KINDS[kind] ?? [words(kind), "", "warn"];
  return { name, tone, target: about ? { kind: about, id: subject } : namedBy(job, courier) };
}

function namedBy(job, courier) {
  if (job) return { kind: "job", id: job };
  if (courier) return { kind: "courier", id: courier };
  return null;
}

/** Return how the market is: [sentence, tone]. */
function stateOf({ jobs, couriers, accepting, attention }) {
  const waiting = (jobs.queued ?? 0) + (jobs.offered ?? 0);
  const count = total(attention);
  if (!accepting) return [gettext("the market accepts no calls"), "bad"];
  if (waiting && !total(couriers))
    return [
      ngettext("{count} job waits, and no courier is online", "{count} jobs wait, and no courier is online", waiting),
      "bad",
    ];
  if (!count) return [gettext("no problems"), "good"];
  return [
    ngettext("{count} thing needs attention", "{count} things need attention", count),
    Object.keys(attention).some((kind) => KINDS[kind]?.[2] === "bad") ? "bad" : "warn",
  ];
}

/** Show the state in the bar, and in the title of the page, which operators see from other tabs of the browser. */
function showState(sentence, tone) {
  if ($("state").textContent !== sentence) $("state").textContent = sentence;
  $("state").className = `badge ${tone}`;
  document.title = tone === "good" ? TITLE : `⚠ ${capital(sentence)} – ${TITLE}`;
}

export const showLostServer = () => showState(gettext("no data from the server"), "bad");

export function showAttention(picture) {
  showState(...stateOf(picture));
  setNeeds(picture.needs ?? []);
}
