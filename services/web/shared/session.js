// Sign the viewer in and out, with a token or at an identity provider, and keep the session alive.
import { onRefusal, RETRY_MS, readResponse, reopenFeeds } from "/assets/shared/calls.js";
import { $, attempting, button, el, errorLine, field, openDialog, toast } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const CHECK_MS = 60_000;
// Seconds before its end at which a token is renewed. Browsers run the timers of hidden tabs only once a minute.
const RENEW_S = 150;
let viewer = { role: "", person_id: "" };
const isViewer = (session) => session.role === viewer.role && session.person_id === viewer.person_id;

/** The id of the signed-in person; empty for an anonymous viewer. */
export const viewerId = () => viewer.person_id;

const whySignedOut = (session) =>
  session.signed_out
    ? gettext("Your session on this device was ended. Sign in again, or ask an operator for a new invitation.")
    : gettext("You are signed out: your token has expired, or you signed out in another tab.");

/**
 * Load the page again, without anything that the previous viewer saw or typed. The sign-in dialog then shows the
 * notice.
 */
function startAgain(notice) {
  for (const form of document.forms) form.reset(); // some browsers keep typed text when a page loads again
  if (notice) sessionStorage.setItem("notice", notice);
  location.reload();
}

let lastTurn = Promise.resolve();

/**
 * Change the session one step at a time: a refresh token may work only once, and a renewal must not undo a sign-out.
 */
function inTurn(work) {
  if (navigator.locks) return navigator.locks.request("session", work);
  lastTurn = lastTurn.then(work, work); // without HTTPS, tabs share no locks
  return lastTurn;
}

/** Return the viewer. A provider's token that ends soon is renewed first. Throws if the viewer is not known now. */
function currentViewer() {
  const read = async () => readResponse(await fetch("/session"));
  const renewed = async () => {
    const session = await read();
    if (!session.sign_in_url || session.signed_out || (session.role && (session.expires_in_s ?? Infinity) > RENEW_S))
      return session;
    if ((await fetch("/session/renew", { method: "POST" })).ok) return read();
    if (viewer.role && !session.role) throw new Error("the provider does not respond");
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

/** Start again if the server no longer accepts the viewer. Resolves to true if the viewer has a new token. */
function checkViewer() {
  const check = async () => {
    if (!viewer.role) return false;
    let session;
    try {
      session = await currentViewer();
    } catch {
      return false; // the next check tries again
    }
    if (!isViewer(session)) {
      if (!session.role) viewer = session; // only the first check learns why, so no other may follow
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

/** The cache with couriers' receipts. Only their own sign-out deletes it, so that the server cannot. */
export const RECEIPTS = "receipts";
/** The same for the versions of the shifts that they have seen. */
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

/** Open the dialog that signs somebody in. ``notice``: why it is necessary. */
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
    ? el("p", {}, gettext("You sign in on your organisation's page, and then return here."))
    : field(
        gettext("Invitation link or token"),
        token,
        gettext("An operator can invite you. On the server, the command gig invite prints a link."),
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

/** Return the token or one-time code after # in the address, and remove it from there. */
function secretInAddress() {
  const match = /^#(?:token|code)=(.+)$/.exec(location.hash);
  if (match) history.replaceState(null, "", location.pathname + location.search);
  return match && decodeURIComponent(match[1]);
}

/** Resolve to whether the viewer wants to go on as another person. Closing the dialog means no. */
function askToSwitch(people) {
  const names = people.map((person) => person.display_name || person.person_id);
  // Anybody can choose the viewer's name.
  const [viewer, other] = names[0] === names[1] ? people.map(({ person_id }) => `${names[0]} (${person_id})`) : names;
  const text = gettext(
    "You are signed in as {viewer}. This link signs you in as another person, {other}, who then sees what you enter.",
    { viewer, other },
  );
  const dialog = openDialog(
    gettext("Switch to another person?"),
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

/** Return the session after a link's token or code. Another person's session ends only if the viewer agrees. */
async function followLink(secret, session) {
  if (session.role) {
    const { people } = await readResponse(await fetch("/session/preview", { method: "POST", body: secret }));
    if (people.length && !(await askToSwitch(people))) return session;
  }
  return signIn(secret);
}

/** Return the viewer, and keep the session alive. A token or a one-time code after # in the address signs in. */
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
    toast(notice); // people open the link of their invitation again, which works only once
  else if (notice || session.signed_out) askToSignIn(notice || whySignedOut(session));
  return viewer;
}
