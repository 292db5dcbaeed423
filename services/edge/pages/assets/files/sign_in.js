// Sign the viewer in and out, with a token or at an identity provider, and keep the session alive.
import { gettext, translatedName } from "/assets/language.js";
import { $, RETRY_MS, el, onRefusal, readResponse, reopenFeeds } from "/assets/page.js";

const CHECK_MS = 60_000;
// Seconds before its end at which a token is renewed. Browsers run the timers of hidden tabs only once a minute.
const RENEW_S = 150;
let viewer = { role: "", person_id: "" };
const isViewer = (found) => found.role === viewer.role && found.person_id === viewer.person_id;

/** The id of the signed-in person; empty for an anonymous viewer. */
export const viewerId = () => viewer.person_id;

const whySignedOut = (found) => (found.signed_out
  ? gettext("Your session on this device was ended. Sign in again, or ask an operator for a new invitation.")
  : gettext("You are signed out: your token has expired, or you signed out in another tab."));

/** Load the page again, without anything that the previous viewer saw or typed. The sign-in dialog then shows the notice. */
function startAgain(notice) {
  for (const form of document.forms) form.reset(); // some browsers keep typed text when a page loads again
  if (notice) sessionStorage.setItem("notice", notice);
  location.reload();
}

let lastTurn = Promise.resolve();

/** Change the session one step at a time: a refresh token may work only once, and a renewal must not undo a sign-out. */
function inTurn(work) {
  if (navigator.locks) return navigator.locks.request("session", work);
  return lastTurn = lastTurn.then(work, work); // without HTTPS, tabs share no locks
}

/** Return the viewer. A provider's token that ends soon is renewed first. Throws if the viewer is not known now. */
function currentViewer() {
  const read = async () => readResponse(await fetch("/session"));
  const renewed = async () => {
    const found = await read();
    if (!found.sign_in_url || found.signed_out || (found.role && (found.expires_in_s ?? Infinity) > RENEW_S)) return found;
    if ((await fetch("/session/renew", { method: "POST" })).ok) return read();
    if (viewer.role && !found.role) throw new Error("the provider does not respond");
    return found;
  };
  return inTurn(renewed);
}

let checking = null, timer;

function checkLater() {
  clearTimeout(timer);
  timer = setTimeout(checkViewer, Math.max(RETRY_MS, Math.min(CHECK_MS, (viewer.expires_in_s ?? Infinity) * 1000 / 3)));
}

/** Start again if the server no longer accepts the viewer. Resolves to true if the viewer has a new token. */
function checkViewer() {
  const check = async () => {
    if (!viewer.role) return false;
    let found;
    try { found = await currentViewer(); } catch { return false; } // the next check tries again
    if (!isViewer(found)) {
      startAgain(found.role ? "" : whySignedOut(found));
      return false;
    }
    const isNew = found.expires_s !== viewer.expires_s;
    viewer = found;
    if (isNew) reopenFeeds();
    return isNew;
  };
  return checking ??= check().finally(() => { checking = null; checkLater(); });
}

async function signOut() {
  const found = await readResponse(await inTurn(() => fetch("/session", { method: "DELETE" })));
  viewer = found;
  if (found.sign_out_url) location.assign(found.sign_out_url);
  else startAgain("");
}

/** Handle signing in and out. ``changed(viewer)`` also runs at the start. A token or a one-time code after # in the address signs in at once. */
export async function session(changed) {
  const dialog = $("sign-in"), form = $("sign-in-form"), errorLine = $("sign-in-error"), button = $("who");
  const use = (found) => {
    if (viewer.role && !isViewer(found)) { startAgain(""); return; }
    viewer = found;
    checkLater();
    if (viewer.sign_in_url) $("token-fields")?.replaceWith(el("p", {}, gettext("You sign in on your organisation's page, and then return here.")));
    button.textContent = viewer.role ? gettext("Sign out {person}", { person: viewer.person_id }) : gettext("Sign in");
    button.title = viewer.role ? gettext("Signed in as {role} {person}", { role: translatedName(viewer.role), person: viewer.person_id }) : "";
    changed(viewer);
  };
  const signIn = async (token) => { use(await readResponse(await fetch("/session", { method: "POST", body: token }))); dialog.close(); };
  button.addEventListener("click", async () => {
    if (viewer.role) await signOut();
    else { errorLine.textContent = ""; dialog.showModal(); }
  });
  dialog.addEventListener("close", () => form.reset()); // the next person must not read the token
  form.addEventListener("submit", async (event) => {
    if (event.submitter?.value !== "go") return;
    event.preventDefault();
    if (viewer.sign_in_url) { location.assign(`${viewer.sign_in_url}?next=${encodeURIComponent(location.pathname + location.search + location.hash)}`); return; }
    try { await signIn($("token").value); } catch (problem) { errorLine.textContent = problem.message; }
  });
  const fromAddress = async () => {
    const found = /^#(?:token|code)=(.+)$/.exec(location.hash);
    if (!found) return false;
    history.replaceState(null, "", location.pathname + location.search);
    try { await signIn(decodeURIComponent(found[1])); return true; } catch (problem) { errorLine.textContent = problem.message; if (!dialog.open) dialog.showModal(); return false; }
  };
  addEventListener("hashchange", fromAddress);
  onRefusal(checkViewer);
  const notice = sessionStorage.getItem("notice");
  sessionStorage.removeItem("notice");
  if (notice) { errorLine.textContent = notice; dialog.showModal(); }
  if (await fromAddress()) return;
  let found = null;
  while (!found) {
    try { found = await currentViewer(); } catch { await new Promise((resolve) => { setTimeout(resolve, RETRY_MS); }); }
  }
  if (found.signed_out) { errorLine.textContent = whySignedOut(found); if (!dialog.open) dialog.showModal(); }
  use(found);
}
