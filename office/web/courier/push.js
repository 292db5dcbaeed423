// Web Push alerts, which reach the courier even when the phone is locked. The service worker displays them.
import { ask, inMarket } from "/assets/shared/calls.js";
import { $, attempting, button, el, errorLine, toast } from "/assets/shared/elements.js";
import { gettext } from "/assets/shared/language.js";

const WANTED = "alerts";
const RENEW_MS = 3_600_000;
const isSupported = "PushManager" in window && "serviceWorker" in navigator;
const problem = errorLine();
let courierId;
let shownAsOn;

const isWanted = () => localStorage.getItem(WANTED) === courierId && Notification.permission === "granted";
/** @param {Partial<api.SetPushSubscriptionRequest>} request */
const tell = (request) => ask("CourierService/SetPushSubscription", { courierId, ...request });

/** Subscribe with the market's public key, and register the subscription with the server. */
async function subscribe(test = false) {
  const { pushManager } = await navigator.serviceWorker.ready;
  const { publicKey } = await ask("CourierService/GetPushKey", { courierId });
  const applicationServerKey = Uint8Array.from(atob(publicKey), (letter) => letter.charCodeAt(0));
  const earlier = await pushManager.getSubscription();
  if (earlier && `${new Uint8Array(earlier.options.applicationServerKey)}` !== `${applicationServerKey}`)
    await earlier.unsubscribe();
  const made = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey }).catch(() => {
    throw new Error(gettext("Couldn’t set up alerts in this browser. Try again, or use a different browser."));
  });
  const { endpoint, keys } = made.toJSON();
  await tell({
    subscription: { endpoint, p256dh: keys.p256dh, auth: keys.auth, pageUrl: location.origin + inMarket("/courier") },
    test,
  });
}

/** Unsubscribe in the browser, so that the phone's next user doesn't receive this courier's alerts. */
export async function unsubscribe() {
  localStorage.removeItem(WANTED);
  const registration = await navigator.serviceWorker?.getRegistration();
  await (await registration?.pushManager?.getSubscription())?.unsubscribe();
}

async function turnOn() {
  if ((await Notification.requestPermission()) !== "granted")
    throw new Error(gettext("Notifications are blocked. Allow them in your phone’s settings."));
  await subscribe();
  localStorage.setItem(WANTED, courierId);
  draw(true);
}

async function turnOff() {
  await tell({});
  await unsubscribe();
  draw(false);
}

async function sendTest() {
  await subscribe(true);
  toast(gettext("You should get an alert in a few seconds."));
}

function draw(isOn) {
  if (isOn === shownAsOn) return;
  shownAsOn = isOn;
  const action = (text, work) => button(text, attempting(problem, work));
  const help = gettext(
    "On an iPhone (iOS 16.4 or later), tap Share, then Add to Home Screen, and open the app from there.",
  );
  const parts = isOn
    ? [
        el(
          "div",
          { class: "halves" },
          action(gettext("Test alerts"), sendTest),
          action(gettext("Turn off alerts"), turnOff),
        ),
      ]
    : [
        el("p", { class: "notice" }, gettext("Without alerts, you’ll miss jobs while your phone is locked.")),
        isSupported && action(gettext("Turn on alerts"), turnOn),
        !/Android/.test(navigator.userAgent) && el("p", { class: "quiet" }, help),
      ];
  $("push").replaceChildren(...parts.filter(Boolean), problem);
}

/** Sync the browser's subscription to the server, and close any notifications now that the page is visible. */
async function renew() {
  if (document.hidden || !localStorage.getItem(WANTED)) return;
  if (!isWanted()) return turnOff();
  for (const notification of await (await navigator.serviceWorker.ready).getNotifications()) notification.close();
  await subscribe();
}

export function startAlerts(id) {
  courierId = id;
  draw(isSupported && isWanted());
  const tryRenew = () => renew().catch(() => {}); // without a network, the existing subscription is kept
  document.addEventListener("visibilitychange", tryRenew);
  setInterval(tryRenew, RENEW_MS);
  tryRenew();
}
