// The details panel beside the map. It shows the selection, tracks market changes and reloads after every action.
import { choose, onChoice } from "/assets/desk/address.js";
import { board, needVersion, onBoard, tourWith } from "/assets/desk/board.js";
import { afterAction } from "/assets/desk/changes.js";
import { showChosenCourier } from "/assets/desk/courier_list.js";
import { jobPanel, jobsPanel, tourPanel } from "/assets/desk/job_panel.js";
import { map } from "/assets/desk/map.js";
import { accountPanel, clientPanel, courierPanel, couriersPanel, zonePanel } from "/assets/desk/people_panels.js";
import { $, badge, iconButton, rememberFocus } from "/assets/shared/elements.js";
import { shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

const REFRESH_MS = 15_000;
// Loaders by selection kind. Each resolves to {title, label, parts, view}, where `label` is [text, tone] and `view` is
// {job, work, runs, tour}: `work` and `runs` are GetCourier and GetRun responses, and `tour` is a planned tour's jobs.
const LOADERS = {
  job: jobPanel,
  jobs: jobsPanel,
  tour: tourPanel,
  courier: courierPanel,
  couriers: couriersPanel,
  client: clientPanel,
  account: accountPanel,
  zone: zonePanel,
};
// `version` is the subject's versionOf at the last load. `opener` is the href of the previously focused link.
let openTarget = null;
let loads = 0;
let version = "";
let loadedMs = 0;
let opener = null;
const label = badge("");

/** Return a string that changes whenever the board has new information about the subject. */
function versionOf({ kind, id }) {
  const { courier, livePosition } = board.couriers.find((entry) => entry.courier.courierId === id) ?? {};
  const jobIds = kind === "courier" ? (courier?.jobIds ?? []) : id.split(",");
  return JSON.stringify([
    kind === "tour" && tourWith(id),
    courier?.state,
    livePosition?.stale,
    livePosition?.unreachable,
    jobIds
      .map((jobId) => board.jobs.get(jobId))
      .map((job) => [
        job?.sequence,
        shortTime(job?.courier?.expectedPickupTime),
        shortTime(job?.courier?.expectedDropoffTime),
      ]),
    board.needs.filter(({ subject, jobIds: proposed }) => subject === id || proposed?.includes(id)).map(needVersion),
  ]);
}

function showParts(parts) {
  const restoreFocus = rememberFocus();
  $("subject-parts").replaceChildren(...parts.filter(Boolean));
  restoreFocus();
}

/** Load and show the subject. Only the latest load is applied, so a stale response never overwrites a newer one. */
async function load() {
  const own = ++loads;
  const target = openTarget;
  if (!target) return;
  version = versionOf(target);
  loadedMs = performance.now();
  try {
    const panel = await LOADERS[target.kind](target.id);
    if (own !== loads) return;
    $("subject-title").textContent = panel.title;
    Object.assign(label, {
      textContent: panel.label?.[0] ?? "",
      className: `badge ${panel.label?.[1] ?? ""}`,
      hidden: !panel.label,
    });
    $("subject-error").textContent = "";
    showParts(panel.parts);
    map.showChosen(target, panel.view);
    showChosenCourier(panel.view?.work);
  } catch (problem) {
    if (own !== loads) return;
    $("subject-error").textContent = problem.message;
    showParts([]); // the previous content may be out of date
    label.hidden = true;
  }
}

/** Show one or more jobs or couriers, a tour, a client, an account or a zone. Any other target closes the panel. */
export function showSubject(target) {
  const hadFocus = $("subject").contains(document.activeElement);
  openTarget = LOADERS[target?.kind] ? target : null;
  loads += 1;
  $("subject").hidden = !openTarget;
  for (const id of ["subject-title", "subject-error", "subject-parts"]) $(id).replaceChildren();
  label.hidden = true;
  map.showChosen(openTarget);
  showChosenCourier(null);
  if (!openTarget) {
    if (hadFocus) (document.querySelector(`.side a[href="${opener}"]`) ?? $("find")).focus({ preventScroll: true });
    return;
  }
  if (!hadFocus) opener = document.activeElement.getAttribute("href");
  $("subject-title").textContent = "…";
  $("subject-title").focus({ preventScroll: true });
  load();
}

export function startPanel() {
  $("subject-head").append(
    label,
    iconButton("close", gettext("Close"), () => choose(null)),
  );
  document.addEventListener("keydown", ({ key, target }) => {
    if (key === "Escape" && openTarget && !(/** @type {Element} */ (target).closest("dialog, input"))) choose(null);
  });
  onBoard(() => {
    if (openTarget && versionOf(openTarget) !== version) load();
  });
  // Reload periodically, because times change without events, but not while the user is reading expanded content.
  setInterval(() => {
    if (
      !document.hidden &&
      performance.now() > loadedMs + REFRESH_MS &&
      !$("subject").querySelector("[data-in-use], .why[open]")
    )
      load();
  }, REFRESH_MS / 5);
  afterAction(load);
  onChoice(showSubject);
}
