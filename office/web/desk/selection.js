// Checkboxes for scheduled jobs, and the bar below the job list with actions for the selected jobs.
import { actionButtons, CHOICES_OF_COURIER } from "/assets/desk/actions.js";
import { linkTo } from "/assets/desk/address.js";
import { afterAction } from "/assets/desk/changes.js";
import { $, el, iconButton, showItems } from "/assets/shared/elements.js";
import { gettext, ngettext } from "/assets/shared/language.js";

/** @type {api.Job[]} */
let selectable = [];
const selectedIds = new Set();
let lastClickedId = "";

/** Select or deselect a job. With the Shift key, include every job back to the previous click. */
function toggle(jobId, { shiftKey, target }) {
  const ids = selectable.map((job) => job.jobId);
  const anchorId = shiftKey && ids.includes(lastClickedId) ? lastClickedId : jobId;
  const ends = [ids.indexOf(anchorId), ids.indexOf(jobId)];
  for (const id of ids.slice(Math.min(...ends), Math.max(...ends) + 1)) {
    if (target.checked) selectedIds.add(id);
    else selectedIds.delete(id);
  }
  lastClickedId = jobId;
  showSelection();
}

function clear() {
  selectedIds.clear();
  lastClickedId = "";
  showSelection();
}

export const jobCheckbox = (jobId, title) =>
  el("input", {
    type: "checkbox",
    value: jobId,
    "aria-label": gettext("Select job {job}", { job: title }),
    onclick: (event) => toggle(jobId, event),
  });

/** @param {api.Job[]} jobs */
function selectionBar(jobs) {
  const title = ngettext("{count} job", "{count} jobs", jobs.length);
  const buttons = actionButtons({ title, jobs }, CHOICES_OF_COURIER);
  buttons[0].classList.add("primary");
  return el(
    "div",
    {},
    el("div", { class: "buttons" }, linkTo("jobs", jobs.map(({ jobId }) => jobId).join(","), title), ...buttons),
    iconButton("close", gettext("Clear selection"), clear),
  );
}

/** Update the checkboxes and the bar. `jobs` are the selectable jobs, in list order. */
export function showSelection(jobs = selectable) {
  selectable = jobs;
  for (const checkbox of $("groups").querySelectorAll("input")) checkbox.checked = selectedIds.has(checkbox.value);
  const selected = jobs.filter(({ jobId }) => selectedIds.has(jobId));
  showItems($("selection"), selected.length ? [selected] : [], () => "bar", selectionBar);
}

afterAction(clear);
