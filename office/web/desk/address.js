// The desk's current tab and selected job, person, zone or review. The selection is stored in the URL, as in
// /?job=main-4x1.
import { el } from "/assets/shared/elements.js";

const KINDS = ["tab", "job", "jobs", "tour", "courier", "couriers", "client", "account", "zone", "review"];
const listeners = [];

/** Return the selection in the URL as {kind, id}, or null. */
export function chosen() {
  const parameters = new URLSearchParams(location.search);
  const kind = KINDS.find((name) => parameters.get(name));
  return kind ? { kind, id: parameters.get(kind) } : null;
}

/** Return the selected ID if the selection is of this kind, or an empty string otherwise. */
export const chosenId = (kind) => (chosen()?.kind === kind ? chosen().id : "");

function addressOf(target) {
  const address = new URL(location.href);
  for (const kind of KINDS) address.searchParams.delete(kind);
  if (target) address.searchParams.set(target.kind, target.id);
  return address.pathname + address.search;
}

/** Select a target, or clear the selection with null. Clicks with a modifier key are left to the browser. */
export function choose(target, event = null) {
  if (event?.ctrlKey || event?.metaKey || event?.shiftKey) return;
  event?.preventDefault();
  if (addressOf(target) !== location.pathname + location.search) history.pushState(null, "", addressOf(target));
  for (const show of listeners) show(target);
}

/** Call `show(target)` now, and whenever the user changes the selection or navigates through the history. */
export function onChoice(show) {
  listeners.push(show);
  addEventListener("popstate", () => show(chosen()));
  show(chosen());
}

/** Create a shareable link that selects a target. */
export function linkTo(kind, id, ...children) {
  return el("a", { href: addressOf({ kind, id }), onclick: (event) => choose({ kind, id }, event) }, ...children);
}
