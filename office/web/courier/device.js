// Access to the phone's geolocation and screen wake lock.
import { timestamp } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";

// --- demo mode

const carInAddress = new URLSearchParams(location.search).get("car");
if (carInAddress) sessionStorage.setItem("car", carInAddress);
const car = sessionStorage.getItem("car")?.split(",").map(Number);
/** True if the tab was opened with ?car=latitude,longitude. It goes online there, and its GPS fixes are simulated. */
export const isSimulated = Boolean(car);

/** Return the device time for a report, or undefined in a simulation, where the server uses the market's own clock. */
export const deviceTime = () => (isSimulated ? undefined : timestamp(Date.now() / 1000));

// --- geolocation

const PRECISE = { enableHighAccuracy: true };
const FIRST_POSITION_MS = 30_000;
const FRESH_FIX_MS = 4000;

/** `position` is the phone's current position, or null if unknown. `problem` then explains why, and what to do. */
export const place = { position: null, problem: "" };
let watch = null;
let screenLock = null;

const positionOf = ({ coords }) => ({
  latitude: Number(coords.latitude.toFixed(6)),
  longitude: Number(coords.longitude.toFixed(6)),
});

const fixOf = (reading) => ({ ...positionOf(reading), accuracy: Math.round(reading.coords.accuracy) });

const helpFor = (error) =>
  error.code === error.PERMISSION_DENIED
    ? gettext(
        "Location access is blocked. Allow it for this site in your browser settings and in your phone’s privacy settings.",
      )
    : gettext("Your phone can’t find your location. Turn on location services or go outside.");

/** Resolve to the current position. The browser prompts for permission on first use. */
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

/** Resolve to the current fix, or to null. A phone that has just been unlocked needs a moment to get one. */
export function freshFix() {
  if (isSimulated || place.position || place.problem) return Promise.resolve(place.position);
  return new Promise((resolve) => {
    setTimeout(() => resolve(null), FRESH_FIX_MS); // the browser's own timeout excludes its permission prompt
    navigator.geolocation.getCurrentPosition(
      (reading) => resolve(fixOf(reading)),
      () => resolve(null),
      PRECISE,
    );
  });
}

/**
 * Start or stop tracking the position and keeping the screen awake. A hidden page receives no GPS fixes, so its last
 * position is discarded.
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
      (reading) => set(fixOf(reading), ""),
      (error) => set(null, helpFor(error)),
      PRECISE,
    );
    screenLock = navigator.wakeLock?.request("screen").catch(() => null); // phones deny this in power-saving mode
  } else {
    navigator.geolocation.clearWatch(watch);
    screenLock?.then((lock) => lock?.release());
    watch = null;
  }
}

/** Return a URL that opens the phone's navigation app, or a web map on a desktop. */
export function navigationTo({ latitude = 0, longitude = 0 }) {
  const to = `${latitude},${longitude}`;
  if (/iPhone|iPad/.test(navigator.userAgent)) return `https://maps.apple.com/?daddr=${to}`;
  return /Android/.test(navigator.userAgent)
    ? `geo:${to}?q=${to}`
    : `https://www.openstreetmap.org/directions?route=;${to}`;
}
