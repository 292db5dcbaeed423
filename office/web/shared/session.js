// Sign-in and sign-out, with a token or through an identity provider, and session renewal.
import { onRefusal, RETRY_MS, readResponse, reopenFeeds } from "/assets/shared/calls.js";
import { $, attempting, button, el, errorLine, field, openDialog, toast } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const CHECK_MS = 60_000;
// Renew a token this many seconds before it expires. Browsers throttle timers in background tabs to once per minute.
const RENEW_S = 150;
let viewer = { role: "", person_id: "" };
const isViewer = (session) => session.role === viewer.role && session.person_id === viewer.person_id;

/** Return the signed-in person's ID, or "" for an anonymous viewer. */
export const viewerId = () => viewer.person_id;

const whySignedOut = (session) =>
  session.signed_out
    ? gettext("You were signed out on this device. Sign in again, or ask an operator for a new invitation.")
    : gettext("Your session expired, or you signed out in another tab.");

/** Reload the page, discarding whatever the previous viewer saw or typed. The sign-in dialog then shows ``notice``. */
function startAgain(notice) {
  for (const form of document.forms) form.reset(); // some browsers preserve form input across a reload
  if (notice) sessionStorage.setItem("notice", notice);
  location.reload();
}

let lastTurn = Promise.resolve();

/** Serialise session changes, because a refresh token may be single-use and a renewal must not undo a sign-out. */
function inTurn(work) {
  if (navigator.locks) return navigator.locks.request("session", work);
  lastTurn = lastTurn.then(work, work); // Web Locks require HTTPS, so this only serialises within the tab
  return lastTurn;
}

/** Fetch the viewer, first renewing a provider token that is about to expire. Throws on a temporary failure. */
function currentViewer() {
  const read = async () => readResponse(await fetch("/session"));
  const renewed = async () => {
    const session = await read();
    if (!session.sign_in_url || session.signed_out || (session.role && (session.expires_in_s ?? Infinity) > RENEW_S))
      return session;
    if ((await fetch("/session/renew", { method: "POST" })).ok) return read();
    if (viewer.role && !session.role) throw new Error("the identity provider is not responding");
    return session;
  };
  return inTurn(renewed);
}

let checking = null;
let timer;

function checkLater() {
  clearTimeout(timer);
  timer = setTimeout(
    checkViewer,
    Math.max(RETRY_MS, Math.min(CHECK_MS, ((viewer.expires_in_s ?? Infinity) * 1000) / 3)),
  );
}

/** Reload the page if the viewer has changed or been signed out. Resolves to true if the token has been renewed. */
function checkViewer() {
  const check = async () => {
    if (!viewer.role) return false;
    let session;
    try {
      session = await currentViewer();
    } catch {
      return false; // retry at the next check
    }
    if (!isViewer(session)) {
      if (!session.role) viewer = session; // prevent further checks: only the first one receives the sign-out reason
      startAgain(session.role ? "" : whySignedOut(session));
      return false;
    }
    const isNew = session.expires_s !== viewer.expires_s;
    viewer = session;
    if (isNew) reopenFeeds();
    return isNew;
  };
  checking ??= check().finally(() => {
    checking = null;
    checkLater();
  });
  return checking;
}

/** The cache of couriers' receipts. Only an explicit sign-out clears it, so that the server cannot wipe it. */
export const RECEIPTS = "receipts";
/** The cache of the shift versions that couriers have seen, which is protected in the same way. */
export const SHIFTS = "shifts";
export const forgetPay = () => Promise.allSettled([RECEIPTS, SHIFTS].map((name) => globalThis.caches?.delete(name)));

export async function signOut() {
  const session = await readResponse(await inTurn(() => fetch("/session", { method: "DELETE" })));
  viewer = session;
  await forgetPay();
  if (session.sign_out_url) location.assign(session.sign_out_url);
  else startAgain("");
}

const signIn = async (token) => readResponse(await fetch("/session", { method: "POST", body: token }));

/** Open the sign-in dialog. ``notice`` explains why the viewer needs to sign in. */
export function askToSignIn(notice = "") {
  const token = el("input", {
    name: "token",
    autocomplete: "off",
    spellcheck: "false",
    required: true,
    autofocus: true,
  });
  const problem = errorLine();
  const onsubmit = attempting(problem, async () => {
    if (viewer.sign_in_url) {
      location.assign(
        `${viewer.sign_in_url}?next=${encodeURIComponent(location.pathname + location.search + location.hash)}`,
      );
      return;
    }
    await signIn(token.value.split("#code=").at(-1));
    startAgain("");
  });
  const how = viewer.sign_in_url
    ? el("p", {}, gettext("You’ll be redirected to your organisation’s sign-in page, then back here."))
    : field(
        gettext("Invitation link or token"),
        token,
        gettext("Ask an operator for an invitation, or run “gig invite” on the server to get a link."),
      );
  problem.textContent = notice;
  $("sign-in")?.close();
  openDialog(
    gettext("Sign in"),
    el(
      "form",
      { onsubmit },
      problem,
      how,
      el("div", { class: "buttons end" }, el("button", { class: "primary" }, gettext("Sign in"))),
    ),
    "narrow",
  ).id = "sign-in";
}

/** Return the token or one-time code in the URL fragment, and remove it from the URL. */
function secretInAddress() {
  const match = /^#(?:token|code)=(.+)$/.exec(location.hash);
  if (match) history.replaceState(null, "", location.pathname + location.search);
  return match && decodeURIComponent(match[1]);
}

/** Ask whether the viewer wants to switch to another person's account. Closing the dialog resolves to false. */
function askToSwitch(people) {
  const names = people.map((person) => person.display_name || person.person_id);
  // Show the IDs if the names match, because anyone can copy the viewer's display name.
  const [viewer, other] = names[0] === names[1] ? people.map(({ person_id }) => `${names[0]} (${person_id})`) : names;
  const text = gettext(
    "You’re signed in as {viewer}. This link will sign you in as {other}, who will be able to see anything you enter.",
    { viewer, other },
  );
  const dialog = openDialog(
    gettext("Switch accounts?"),
    [
      el("p", {}, text),
      el(
        "div",
        { class: "buttons end" },
        button(gettext("Switch to {other}", { other }), () => dialog.close("switch")),
        button(gettext("Stay signed in as {viewer}", { viewer }), () => dialog.close(), {
          class: "primary",
          autofocus: true,
        }),
      ),
    ],
    "narrow",
  );
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => resolve(dialog.returnValue === "switch"));
  });
}

/** Sign in with a link's token or code and return the session. Asks before replacing another person's session. */
async function followLink(secret, session) {
  if (session.role) {
    const { people } = await readResponse(await fetch("/session/preview", { method: "POST", body: secret }));
    if (people.length && !(await askToSwitch(people))) return session;
  }
  return signIn(secret);
}

/** Return the viewer and keep the session alive. If the URL fragment has a token or one-time code, sign in with it. */
export async function startSession() {
  let notice = sessionStorage.getItem("notice") ?? "";
  let session = null;
  const secret = secretInAddress();
  sessionStorage.removeItem("notice");
  addEventListener("hashchange", () => {
    if (/^#(token|code)=/.test(location.hash)) startAgain("");
  });
  onRefusal(checkViewer);
  while (!session) {
    try {
      session = await currentViewer();
    } catch {
      await new Promise((resolve) => {
        setTimeout(resolve, RETRY_MS);
      });
    }
  }
  try {
    if (secret) session = await followLink(secret, session);
  } catch (problem) {
    notice = problem.message;
  }
  viewer = session;
  checkLater();
  if (notice && viewer.role)
    toast(notice); // typically a signed-in viewer has reopened their single-use invitation link
  else if (notice || session.signed_out) askToSignIn(notice || whySignedOut(session));
  return viewer;
}
