// Human-readable numbers, durations and times, in the page's language and the market's time zone.
import { gettext, locale, translatedName } from "/assets/shared/language.js";
import { market, money } from "/assets/shared/money.js";

// Labels for the short names that metrics and JSON use for online-time phases and courier states.
const PHASES = { P1: "waiting for jobs", P2: "en route to pickup", P2w: "waiting at pickup", P3: "on job" };
const COURIER_STATES = { free: PHASES.P1, to_pickup: PHASES.P2, at_pickup: PHASES.P2w, with_job: PHASES.P3 };
const WORDS = { ...PHASES, ...COURIER_STATES, minor_units: "amount" };
// Labels for the API values whose own names would not make sense to a reader.
const LABELS = {
  // Price lines
  base: gettext("base rate"),
  top_up: gettext("guarantee top-up"),
  piece: gettext("review fee"),
  meter: gettext("taximeter"),
  agreed: gettext("agreed price"),
  called_off: gettext("cancelled after pickup"),
  netting: gettext("offset"),
  // Eligibility filters
  reach: gettext("too far away"),
  nearest: gettext("not one of the nearest couriers"),
  promise: gettext("would be late"),
  truncated: gettext("not checked in time"),
  pickup_limit: gettext("nearer ride likely"),
  position: gettext("no recent location"),
  // Decisions, who made them, and their inputs
  standing: gettext("account status"),
  exclusion: gettext("excluded rating"),
  contest: gettext("appeal"),
  flag: gettext("flagged report"),
  solver: gettext("the matching algorithm"),
  human: gettext("a person"),
  cost: gettext("match score"),
  cost_of_the_chosen: gettext("score of the chosen match"),
  couriers_eligible: gettext("couriers compared"),
  leniency_of_rater: gettext("rater’s usual generosity"),
  counted_stars: gettext("stars counted"),
  margin_for_chance: gettext("allowance for chance"),
  opinions: gettext("reviewers"),
  most: gettext("maximum"),
  // Measures
  Standing: gettext("Account status"),
  "Displaced risk": gettext("Time lost without pay"),
  "Long days": gettext("Long shifts"),
  "Hourly earnings, engaged": gettext("Hourly earnings, active"),
  "Amortised fairness": gettext("Earnings relative to time online"),
  "Share below floor": gettext("Couriers below the reference wage"),
  "Floor top-up": gettext("Pay top-ups"),
  "Fare-pay coupling": gettext("Pay explained by time and distance"),
  "Area disparity": gettext("Highest vs lowest area"),
  "Rating asymmetry": gettext("Impact of ratings"),
  "Ratings given": gettext("Ratings"),
  "Rating pressure": gettext("Couriers near a rating threshold"),
  "Threshold fragility": gettext("One-star ratings needed for a review"),
};

/** Return the label for an API value, such as "top_up", "trip_distance.before" or a measure's name. */
export const words = (name) =>
  (WORDS[name] ?? String(name))
    .split(".")
    .map((part) => LABELS[part] ?? translatedName(part.replaceAll("_", " ")))
    .join(" – ");

// --- numbers

const plain = new Intl.NumberFormat(locale, { maximumSignificantDigits: 4 });
const whole = new Intl.NumberFormat(locale, { maximumFractionDigits: 0 });
const percent = new Intl.NumberFormat(locale, { style: "percent", maximumFractionDigits: 1 });

export const number = (value) => (Math.abs(value) >= 1000 ? whole : plain).format(value);
export const share = (value) => percent.format(value);

const DAY_S = 86_400;

export function span(seconds) {
  const total = Math.round(Math.abs(seconds));
  const sign = seconds < 0 ? "−" : "";
  if (Math.abs(seconds) < 10) return `${plain.format(Math.round(seconds * 10) / 10)} s`;
  if (total < 60) return `${sign}${total} s`;
  if (total >= 2 * DAY_S && total % DAY_S === 0)
    return gettext("{count} days", { count: sign + whole.format(total / DAY_S) });
  const [high, low, names] =
    total < 3600
      ? [Math.floor(total / 60), total % 60, ["min", "s"]]
      : [Math.floor(total / 3600), Math.floor((total % 3600) / 60), ["h", "min"]];
  return `${sign}${whole.format(high)} ${names[0]}${low ? ` ${low} ${names[1]}` : ""}`;
}

/** Format a duration to the nearest minute: "4 min", "1 h 10 min". */
export const minutes = (seconds) => (Math.abs(seconds) < 30 ? "0 min" : span(Math.round(seconds / 60) * 60));

export const distance = (metres) =>
  metres < 950
    ? `${whole.format(Math.round(metres / 10) * 10)} m`
    : `${plain.format(Math.round(metres / 100) / 10)} km`;

export const capital = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}`;

/** Convert text to lower case and strip its accents, so that a search for "lluis" finds "Lluís". */
export const searchable = (text) => text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();

/** Parse a protobuf JSON duration, such as "12.5s", into seconds. */
export const seconds = (text) => (text ? Number.parseFloat(text) : 0);

const hundredths = new Intl.NumberFormat(locale, { minimumFractionDigits: 2, maximumFractionDigits: 2 });
const tenths = new Intl.NumberFormat(locale, { maximumFractionDigits: 1 });
// Formatters keyed by the unit names in dispatcher/measures/units.py.
const UNITS = {
  count: (value) => tenths.format(value),
  number,
  ratio: share,
  factor: (value) => `${hundredths.format(value)}×`,
  s: span,
  "minor units": (value, currency) => money(value, currency),
  "minor units an hour": (value, currency) => `${money(value, currency)}/h`,
  stars: (value) => `${hundredths.format(value)} ★`,
};

/** Format a measure's value in the unit given by the server. Amounts too large for a double arrive as strings. */
export const inUnit = (value, unit, currency) => (value == null ? "–" : UNITS[unit](value, currency));

// --- times, in the market's time zone

const MINUTE = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" };
const SECOND = { ...MINUTE, second: "2-digit" };
const DATE = { year: "numeric", month: "short", day: "numeric" };
const ZONE = { timeZoneName: "short" };
// Formatters are cached, because creating one is much slower than using it.
let formats = null;

/** Set the time zone used to format and parse all times. */
export function useTimeZone(timeZone) {
  if (formats?.timeZone === timeZone) return;
  const format = (options, code = locale) => new Intl.DateTimeFormat(code, { ...options, timeZone });
  try {
    formats = {
      timeZone,
      minute: format(MINUTE),
      second: format(SECOND),
      clock: format({ ...MINUTE, ...ZONE }),
      today: format({ ...MINUTE, ...ZONE }),
      day: format({ month: "short", day: "numeric", ...MINUTE }),
      month: format({ month: "short", day: "numeric" }),
      weekday: format({ weekday: "long", month: "long", day: "numeric" }),
      date: format({ ...DATE, ...MINUTE, ...ZONE }),
      exact: format({ ...DATE, ...SECOND, ...ZONE }),
      parts: format({ year: "numeric", month: "2-digit", day: "2-digit", ...SECOND }, "en"),
    };
  } catch {
    useTimeZone("UTC"); // the browser is too old to recognise the time zone
  }
}
useTimeZone("UTC");

export const moment = (secondsSinceEpoch, withSeconds = true) =>
  (withSeconds ? formats.second : formats.minute).format(secondsSinceEpoch * 1000);

export const dayAndMonth = (secondsSinceEpoch) => formats.month.format(secondsSinceEpoch * 1000);
export const weekdayAndDate = (secondsSinceEpoch) => formats.weekday.format(secondsSinceEpoch * 1000);
export const dayAndTime = (secondsSinceEpoch) => formats.day.format(secondsSinceEpoch * 1000);

/** Format the range between two Unix times (in seconds), including the time zone name. */
export const timeRange = (start, end) => formats.date.formatRange(start * 1000, end * 1000);

/** Format the time of day for the page's clock, including the time zone name. */
export const clockTime = (secondsSinceEpoch) => formats.clock.format(secondsSinceEpoch * 1000);

/** Format a date and time to the second, including the time zone name. */
export const exactTime = (secondsSinceEpoch) => formats.exact.format(secondsSinceEpoch * 1000);

/** Format a protobuf timestamp with the time zone name, omitting the date if it is today in market time. */
export function when(text) {
  if (!text) return "–";
  const at = Date.parse(text);
  return (localDate(at / 1000) === localDate(market.time) ? formats.today : formats.date).format(at);
}

/** Convert a protobuf timestamp to seconds since the Unix epoch. `timestamp` is the inverse. */
export const epoch = (text) => Date.parse(text) / 1000;
export const timestamp = (secondsSinceEpoch) => new Date(secondsSinceEpoch * 1000).toISOString();

/** Format a protobuf timestamp as "14:05" if it falls on ``day`` (today if empty), and otherwise as "3 Jan, 14:05". */
export const timeOnDay = (text, day) =>
  (localDate(epoch(text)) === (day || localDate(market.time)) ? formats.minute : formats.day).format(Date.parse(text));

/** Format a protobuf timestamp as "14:05", or as "3 Jan, 14:05" if it is not today. Returns "" if it is unset. */
export const shortTime = (text) => (text ? timeOnDay(text, "") : "");

/** Format a time as the value of a datetime-local input, including seconds. */
export function localTime(secondsSinceEpoch) {
  const { year, month, day, hour, minute, second } = Object.fromEntries(
    formats.parts.formatToParts(secondsSinceEpoch * 1000).map(({ type, value }) => [type, value]),
  );
  return `${year.padStart(4, "0")}-${month}-${day}T${hour}:${minute}:${second}`;
}

/** Format a time as the value of a date input. */
export const localDate = (secondsSinceEpoch) => localTime(secondsSinceEpoch).slice(0, 10);

/** Return the date that is `count` days after a date such as "2027-01-05". */
export const addDays = (day, count) => timestamp(epoch(day) + count * DAY_S).slice(0, 10);

/**
 * Parse a local time entered by the user into seconds since the Unix epoch, or NaN if it is invalid. At a daylight
 * saving change, an ambiguous time resolves to its first occurrence, and a skipped time is shifted forward.
 */
export function typedTime(text) {
  const wallTime = Date.parse(`${text}Z`) / 1000;
  const offsetAt = (at) => Date.parse(`${localTime(at)}Z`) / 1000 - at;
  if (Number.isNaN(wallTime)) return wallTime;
  const candidates = [wallTime - DAY_S, wallTime + DAY_S].map((near) => wallTime - offsetAt(near));
  return candidates.find((at) => at + offsetAt(at) === wallTime) ?? candidates[0];
}

/** Return the last second of a date entered by the user, in seconds since the Unix epoch. */
export const typedDayEnd = (day) => typedTime(`${addDays(day, 1)}T00:00`) - 1;

/** Convert an enum value to plain words: with the prefix JOB_STATE_, JOB_STATE_PICKED_UP becomes "picked up". */
export const plainName = (value, prefix) => (value ?? "").replace(prefix, "").replaceAll("_", " ").toLowerCase();

/**
 * Return a place's label, falling back to its coordinates.
 * @param {api.Place} place
 */
export const placeName = (place) =>
  place &&
  (place.label || `${(place.position?.latitude ?? 0).toFixed(5)}, ${(place.position?.longitude ?? 0).toFixed(5)}`);

const JOB_STATES = {
  SCHEDULED: [gettext("scheduled"), ""],
  QUEUED: [gettext("waiting"), "warn"],
  OFFERED: [gettext("offered"), "offered"],
  ASSIGNED: [gettext("en route to pickup"), "info"],
  AT_PICKUP: [gettext("at the pickup"), "info"],
  PICKED_UP: [gettext("picked up"), "info"],
  COMPLETED: [gettext("completed"), "good"],
  CANCELLED: [gettext("cancelled"), ""],
  EXPIRED: [gettext("expired"), "bad"],
  FAILED: [gettext("failed"), "bad"],
  QUOTED: [gettext("quoted"), ""],
};
const KEEPERS = {
  GOODS_KEEPER_COURIER: [gettext("held until next shift"), "warn"],
  GOODS_KEEPER_DEPOT: [gettext("at the depot"), "warn"],
};
/** @type {[text: string, tone: string]} */
const CALLED_OFF = [gettext("cancelled, goods going back"), "warn"];
const OUTCOMES = {
  JOB_OUTCOME_RETURNED: [gettext("goods returned"), "warn"],
  JOB_OUTCOME_TAKEN_BACK: [gettext("delivery reversed"), "warn"],
};

/**
 * Return the [text, tone] arguments to `badge` for a job's state or outcome.
 * @param {api.Job} job
 * @returns {[text: string, tone: string]}
 */
export function jobState({ state, outcome, kept, followUp }) {
  const isCalledOff = followUp?.calledOffBy === "ACTOR_OPERATOR" && state === "JOB_STATE_PICKED_UP";
  const usual = isCalledOff ? CALLED_OFF : JOB_STATES[state.replace("JOB_STATE_", "")];
  return OUTCOMES[outcome] ?? KEEPERS[kept?.keeper] ?? usual;
}

/**
 * Return a sentence linking a reversed delivery and its replacement job, or undefined for any other job.
 * @param {api.Job} job
 */
export function replacementSentence({ replacedBy, replaces }) {
  if (replacedBy) return gettext("This job was marked as delivered by mistake. Job #{number} replaces it.", replacedBy);
  return replaces && gettext("This job replaces job #{number}, which was marked as delivered by mistake.", replaces);
}

const VEHICLES = {
  FOOT: gettext("on foot"),
  BICYCLE: gettext("bicycle"),
  CARGO_BIKE: gettext("cargo bike"),
  MOTORCYCLE: gettext("motorcycle"),
  CAR: gettext("car"),
  VAN: gettext("van"),
};
export const vehicleName = (type = "") =>
  VEHICLES[type.replace("VEHICLE_TYPE_", "")] ?? plainName(type, "VEHICLE_TYPE_");

/** Format a month such as 2027-01 as "January 2027". */
export const monthName = (month) =>
  new Intl.DateTimeFormat(locale, { month: "long", year: "numeric", timeZone: "UTC" }).format(
    Date.parse(`${month}-01`),
  );

/** Add a number of months to a month such as 2027-01. */
export function monthAfter(month, months) {
  const [year, number] = month.split("-").map(Number);
  return new Date(Date.UTC(year, number - 1 + months)).toISOString().slice(0, 7);
}
