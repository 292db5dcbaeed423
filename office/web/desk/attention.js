// Attention items, which the job list shows first, and the market status in the top bar.

import { setNeeds } from "/assets/desk/board.js";
import { ask, hasDemoEnded } from "/assets/shared/calls.js";
import { $, el } from "/assets/shared/elements.js";
import { capital, words } from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { ring } from "/assets/shared/sound.js";

// The [name, subject type, tone] of each kind of attention item.
const KINDS = {
  stale_rounds: [gettext("no matching rounds"), "", "bad"],
  quarantined: [gettext("skipped after an error"), "", "bad"],
  alert: [gettext("active alert"), "", "bad"],
  lost_contact: [gettext("no contact"), "job", "bad"],
  late_report: [gettext("late report"), "job", "bad"],
  cash_difference: [gettext("cash mismatch"), "job", "warn"],
  nobody_there: [gettext("nobody there"), "job", "bad"],
  not_delivered: [gettext("not delivered"), "job", "bad"],
  failed_ride: [gettext("ride ended early"), "job", "warn"],
  handed_back: [gettext("handed back"), "job", "bad"],
  unserved_booking: [gettext("unassigned booking"), "job", "bad"],
  expired_booking: [gettext("booking expired"), "job", "bad"],
  no_vehicle: [gettext("no suitable vehicle"), "job", "bad"],
  planned_late: [gettext("will be late"), "job", "warn"],
  courier_waits: [gettext("courier waiting"), "job", "warn"],
  awaits_courier: [gettext("waiting for courier"), "job", "warn"],
  late_pickup: [gettext("late for pickup"), "job", "bad"],
  stuck_job: [gettext("stuck"), "job", "bad"],
  unconfirmed: [gettext("not confirmed"), "job", "bad"],
  proposal: [gettext("proposed"), "job", "warn"],
  late_job: [gettext("late"), "job", "bad"],
  long_wait: [gettext("long wait"), "job", "warn"],
  goods_kept: [gettext("goods waiting"), "job", "warn"],
  shift_to_check: [gettext("shift to check"), "courier", "warn"],
  router_down: [gettext("router down or slow"), "", "warn"],
  backup: [gettext("backup problem"), "", "bad"],
  low_disk: [gettext("low disk space"), "", "bad"],
  overload: [gettext("server overloaded"), "", "bad"],
  clock_skew: [gettext("clock out of sync"), "", "bad"],
  restored: [gettext("restored from a backup"), "", "warn"],
  safety_report: [gettext("safety report"), "review", "bad"],
  review_due: [gettext("review due"), "review", "warn"],
  postponed_erasure: [gettext("erasure pending"), "account", "warn"],
  doubtful_rate: [gettext("pay rate needs checking"), "", "warn"],
  stale_position: [gettext("no location"), "courier", "warn"],
};
const TITLE = document.title;

const total = (counts) => Object.values(counts).reduce((all, count) => all + count, 0);

/**
 * Return an item's {name, tone, target}. `target` is its subject, or null. An alert can refer to a job or a courier.
 */
export function describeNeed({ kind, subject, job, courier }) {
  const [name, about, tone] = KINDS[kind] ?? [words(kind), "", "warn"];
  return { name, tone, target: about ? { kind: about, id: subject } : namedBy(job, courier) };
}

/** Return the IDs of the jobs that an item refers to. A tour that was handed back has several. */
export const jobsOf = ({ subject, jobIds }) => (jobIds.length ? jobIds : [subject]);

function namedBy(job, courier) {
  if (job) return { kind: "job", id: job };
  if (courier) return { kind: "courier", id: courier };
  return null;
}

/** Return the market's status as [sentence, tone]. */
function stateOf({ jobs, couriers, accepting, attention }) {
  const waiting = (jobs.queued ?? 0) + (jobs.offered ?? 0);
  const count = total(attention);
  if (!accepting) return [gettext("market isn’t accepting requests"), "bad"];
  if (waiting && !total(couriers))
    return [
      ngettext("{count} job waiting, no couriers online", "{count} jobs waiting, no couriers online", waiting),
      "bad",
    ];
  if (!count) return [gettext("no problems"), "good"];
  return [
    ngettext("{count} item needs attention", "{count} items need attention", count),
    Object.keys(attention).some((kind) => KINDS[kind]?.[2] === "bad") ? "bad" : "warn",
  ];
}

/** Show the status in the top bar and in the page title, which operators can see from other browser tabs. */
function showState(sentence, tone, count = 0) {
  if ($("state").textContent !== sentence) $("state").textContent = sentence;
  $("state").className = `badge ${tone}`;
  document.title = tone === "good" ? TITLE : `⚠ ${count ? `(${count})` : capital(sentence)} – ${TITLE}`;
}

export const showLostServer = () => showState(gettext("no data from the server"), "bad");

/** Add a sound toggle to the menu. The setting is saved in the browser. */
export function offerSound() {
  const onchange = ({ target }) => {
    localStorage.deskSound = target.checked ? "on" : "";
    if (target.checked) ring();
  };
  const box = el("input", { type: "checkbox", checked: Boolean(localStorage.deskSound), onchange });
  $("who").before(el("label", { class: "check" }, box, gettext("Play a sound for new problems")));
}

// Longer than the server's maximum interval between overviews.
const OUTAGE_MS = 12_000;
const ALERTS_EVERY_MS = 5000;
let lastHealthyMs = -Infinity;

/**
 * List the firing alerts while the market is unavailable. Overviews need the database, which also records who reads
 * their personal data. Alerts contain none, so they remain available while it is stalled.
 */
export function watchAlertsInOutages() {
  const isOutage = () => performance.now() - lastHealthyMs > OUTAGE_MS;
  setInterval(async () => {
    if (!isOutage() || hasDemoEnded()) return;
    const signal = AbortSignal.timeout(ALERTS_EVERY_MS);
    const request = ask("OversightService/ListAttention", { kind: "ATTENTION_KIND_ALERT" }, signal);
    const { items = [] } = await request.catch(() => ({ items: [] }));
    if (!isOutage()) return;

    const rows = items.map(({ subject, sentence }) =>
      el("p", { lang: "en" }, el("a", { href: `/runbook#${subject}` }, subject), `: ${sentence}`),
    );
    const list = el("div", {}, ...rows);
    if (list.textContent !== $("outage").textContent) $("outage").replaceChildren(list);
    $("outage").hidden = !rows.length;
  }, ALERTS_EVERY_MS);
}

// The IDs of the items in the previous overview.
let announced = null;

export function showAttention(overview) {
  if (overview.accepting) {
    lastHealthyMs = performance.now();
    $("outage").hidden = true;
  }

  const ids = (overview.needs ?? []).map(({ id }) => id);
  if (localStorage.deskSound && announced && ids.some((id) => !announced.includes(id))) ring();
  announced = ids;
  showState(...stateOf(overview), total(overview.attention));
  setNeeds(overview.needs ?? []);
}
