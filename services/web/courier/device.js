// The phone: its position and its screen.
import { timestamp } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

// --- the demo

const carInAddress = new URLSearchParams(location.search).get("car");
if (carInAddress) sessionStorage.setItem("car", carInAddress);
const car = sessionStorage.getItem("car")?.split(",").map(Number);
/** After ?car=latitude,longitude in its address, this tab goes online there and a simulation sends the positions. */
export const isSimulated = Boolean(car);

/** Return the phone's time for a report. A simulated market has its own clock, so the server sets the time. */
export const deviceTime = () => (isSimulated ? undefined : timestamp(Date.now() / 1000));

// --- the position

const PRECISE = { enableHighAccuracy: true };
const FIRST_POSITION_MS = 30_000;

/** `position`: where the phone is, or null if that is not known now. `problem`: why not, and what to do. */
export const place = { position: null, problem: "" };
let watch = null;
let screenLock = null;

const positionOf = ({ coords }) => ({
  latitude: Number(coords.latitude.toFixed(6)),
  longitude: Number(coords.longitude.toFixed(6)),
});

const helpFor = (error) =>
  error.code === error.PERMISSION_DENIED
    ? gettext(
        "This page may not use your location. Allow it in the settings of your browser for this site, and in the privacy settings of your phone.",
      )
    : gettext("Your phone finds no position. Turn on its location service, or go outside.");

/** Resolve to the present position. The browser asks for permission the first time. */
export function locate() {
  if (isSimulated) return Promise.resolve({ latitude: car[0], longitude: car[1] });
  return new Promise((resolve, reject) => {
    navigator.geolocation.getCurrentPosition(
      (reading) => resolve(positionOf(reading)),
      (error) => reject(new Error(helpFor(error))),
      { ...PRECISE, timeout: FIRST_POSITION_MS, maximumAge: 10_000 },
    );
  });
}

/**
 * Start or stop to follow the position and to keep the screen on. A hidden page gets no positions, so its last one no
 * longer counts.
 */
export function follow(isWanted, changed) {
  const follows = isWanted && !isSimulated && !document.hidden;
  if (follows === (watch !== null)) return;
  const set = (position, problem) => {
    Object.assign(place, { position, problem });
    changed();
  };
  Object.assign(place, { position: null, problem: "" });
  if (follows) {
    watch = navigator.geolocation.watchPosition(
      (reading) => set({ ...positionOf(reading), accuracy: Math.round(reading.coords.accuracy) }, ""),
      (error) => set(null, helpFor(error)),
      PRECISE,
    );
    screenLock = navigator.wakeLock?.request("screen").catch(() => null); // phones refuse it while they save power
  } else {
    navigator.geolocation.clearWatch(watch);
    screenLock?.then((lock) => lock?.release());
    watch = null;
  }
}

/** Return a link that opens the phone's app for navigation, or a map on a computer. */
export function navigationTo({ latitude = 0, longitude = 0 }) {
  const to = `${latitude},${longitude}`;
  if (/iPhone|iPad/.test(navigator.userAgent)) return `https://maps.apple.com/?daddr=${to}`;
  return /Android/.test(navigator.userAgent)
    ? `geo:${to}?q=${to}`
    : `https://www.openstreetmap.org/directions?route=;${to}`;
}
