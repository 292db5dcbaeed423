// Shared by both pages: elements, formatted numbers, calls and the feed.
import { gettext, language, locale, translatedName } from "/assets/language.js";
import { market, money } from "/assets/money.js";

export const $ = (id) => document.getElementById(id);

/** Create an element with text or children. Text is never parsed as HTML. */
export function el(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") made.addEventListener(name.slice(2), value);
    else if (value !== false && value != null) made.setAttribute(name, value === true ? "" : value);
  }
  made.append(...children.filter((child) => child != null));
  return made;
}

// The phases of online time and the states of couriers have short names in metrics and JSON.
const PHASES = { P1: "waiting for jobs", P2: "en route to pickup", P2w: "waiting at pickup", P3: "on job" };
const COURIER_STATES = { free: PHASES.P1, to_pickup: PHASES.P2, at_pickup: PHASES.P2w, with_job: PHASES.P3 };
const WORDS = { ...PHASES, ...COURIER_STATES, minor_units: "amount" };
export const words = (name) => (WORDS[name] ?? String(name).replaceAll("_", " ")).split(".").map(translatedName).join(language === "en" ? "." : " – ");

// --- numbers

const plain = new Intl.NumberFormat(locale, { maximumSignificantDigits: 4 });
const whole = new Intl.NumberFormat(locale, { maximumFractionDigits: 0 });
const percent = new Intl.NumberFormat(locale, { style: "percent", maximumFractionDigits: 1 });

export const number = (value) => (Math.abs(value) >= 1000 ? whole : plain).format(value);
export const share = (value) => percent.format(value);

const DAY_S = 86_400;

export function span(seconds) {
  const total = Math.round(Math.abs(seconds)), sign = seconds < 0 ? "−" : "";
  if (Math.abs(seconds) < 10) return `${plain.format(Math.round(seconds * 10) / 10)} s`;
  if (total < 60) return `${sign}${total} s`;
  if (total >= 2 * DAY_S && total % DAY_S === 0) return gettext("{count} days", { count: sign + whole.format(total / DAY_S) });
  const [high, low, names] = total < 3600 ? [Math.floor(total / 60), total % 60, ["min", "s"]] : [Math.floor(total / 3600), Math.floor((total % 3600) / 60), ["h", "min"]];
  return `${sign}${whole.format(high)} ${names[0]}${low ? ` ${low} ${names[1]}` : ""}`;
}

export const capital = (text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}`;

/** The seconds of a duration in protobuf's JSON, such as "12.5s". */
export const seconds = (text) => (text ? Number.parseFloat(text) : 0);

/** Format a value of a measure by its unit. Integers that a double cannot hold are text. */
export function measured(value, unit, part, currency) {
  if (value == null) return "–";
  if (/count|pending|now$|sent$|answers|received/.test(part)) return whole.format(value);
  if (part === "seconds") return span(value); // the unit may also name the money of other parts
  const isShare = /share|rate$/.test(part) || unit === "ratio";
  if (/minor units/.test(unit) && !isShare) return money(value, currency);
  if (part === "mean change" || part === "pay" || part === "pay an hour") return money(value, currency);
  if (isShare && Math.abs(value) <= 1) return share(value);
  if (unit === "s" || /seconds|age$|oldest|answer s/.test(part)) return span(value);
  return number(value);
}

// --- times, in the market's time zone

const MINUTE = { hour: "2-digit", minute: "2-digit", hourCycle: "h23" }, SECOND = { ...MINUTE, second: "2-digit" };
const DATE = { year: "numeric", month: "short", day: "numeric" }, ZONE = { timeZoneName: "short" };
// Formatters are kept: a new one for each time takes many times as long.
let formats = null;

/** Show and read all times in a zone, which the server names. */
export function useTimeZone(timeZone) {
  if (formats?.timeZone === timeZone) return;
  const format = (options, code = locale) => new Intl.DateTimeFormat(code, { ...options, timeZone });
  try {
    formats = {
      timeZone, minute: format(MINUTE), second: format(SECOND), clock: format({ ...SECOND, ...ZONE }), today: format({ ...MINUTE, ...ZONE }),
      date: format({ ...DATE, ...MINUTE, ...ZONE }), exact: format({ ...DATE, ...SECOND, ...ZONE }), parts: format({ year: "numeric", month: "2-digit", day: "2-digit", ...SECOND }, "en"),
    };
  } catch { useTimeZone("UTC"); } // the browser is older than the zone
}
useTimeZone("UTC");

export const moment = (secondsSinceEpoch, withSeconds = true) => (withSeconds ? formats.second : formats.minute).format(secondsSinceEpoch * 1000);

/** The time of day with the name of the zone, for the page's clock. */
export const clockTime = (secondsSinceEpoch) => formats.clock.format(secondsSinceEpoch * 1000);

/** The date and the time to the second, with the name of the zone. */
export const exactTime = (secondsSinceEpoch) => formats.exact.format(secondsSinceEpoch * 1000);

/** A protobuf timestamp as a date and time with the name of the zone, without the date if it is the market's today. */
export function when(text) {
  if (!text) return "–";
  const at = Date.parse(text);
  return (localDate(at / 1000) === localDate(market.time) ? formats.today : formats.date).format(at);
}

/** A time as the value of an input of the type datetime-local, to the second. */
export function localTime(secondsSinceEpoch) {
  const { year, month, day, hour, minute, second } = Object.fromEntries(formats.parts.formatToParts(secondsSinceEpoch * 1000).map(({ type, value }) => [type, value]));
  return `${year.padStart(4, "0")}-${month}-${day}T${hour}:${minute}:${second}`;
}

/** The day of a time, as the value of an input of the type date. */
export const localDate = (secondsSinceEpoch) => localTime(secondsSinceEpoch).slice(0, 10);

/** The seconds since the Unix epoch of a typed time, or NaN. A time that occurs twice is the first; one that the clocks skip is later. */
export function typedTime(text) {
  const shown = Date.parse(`${text}Z`) / 1000, offsetAt = (at) => Date.parse(`${localTime(at)}Z`) / 1000 - at;
  if (Number.isNaN(shown)) return shown;
  const candidates = [shown - DAY_S, shown + DAY_S].map((near) => shown - offsetAt(near));
  return candidates.find((at) => at + offsetAt(at) === shown) ?? candidates[0];
}

/** The last second of a typed day, in seconds since the Unix epoch. */
export const typedDayEnd = (day) => typedTime(new Date(Date.parse(day) + DAY_S * 1000).toISOString().slice(0, 16)) - 1;

/** The value of an enum in words: JOB_STATE_PICKED_UP is "picked up" with the prefix JOB_STATE_. */
export const plainName = (value, prefix) => (value ?? "").replace(prefix, "").replaceAll("_", " ").toLowerCase();

// --- small pieces of the page

/** ``rows``: [name, value, title, colour of a dot, class of the value], the last three optional. */
export function figures(list, rows) {
  list.replaceChildren(...rows.map(([name, value, title, colour, level]) => {
    const dot = colour && el("span", { class: "dot", style: `color: var(--${colour})` });
    return el("div", { title }, el("dt", {}, dot, name), el("dd", { class: level }, value));
  }));
}

/** Create the items of a list of facts from [name, value] rows. Rows without a value are left out. */
export const factItems = (rows) => rows.filter(([, value]) => value).map(([name, value]) => el("div", {}, el("dt", {}, name), el("dd", {}, value)));
export const factList = (rows) => el("dl", { class: "facts-list" }, ...factItems(rows));

/** Create a table from rows of cells. A cell is text or [text, "number"]. */
export function table(caption, heads, rows) {
  const cell = (tag, content) => {
    const [text, kind] = Array.isArray(content) ? content : [content, null];
    return el(tag, { class: kind, scope: tag === "th" ? "col" : null }, text);
  };
  return el("table", {}, el("caption", {}, caption),
    el("thead", {}, el("tr", {}, ...heads.map((head) => cell("th", head)))),
    el("tbody", {}, ...rows.map((row) => el("tr", {}, ...row.map((content) => cell("td", content))))));
}

/** Open a dialog at its top, with the focus on its title, which has tabindex="-1". */
export function openDialog(dialog, title) {
  if (!dialog.open) dialog.showModal();
  title.focus({ preventScroll: true });
  dialog.scrollTop = 0;
}

let fields = 0;

/** Give an input, select or textarea its label. ``hint``: a sentence below the label. */
export function field(label, control, hint = "") {
  const id = `field-${++fields}`;
  control.id = id;
  if (hint) control.setAttribute("aria-describedby", `${id}-hint`);
  return el("div", { class: "field" }, el("label", { for: id }, label), hint ? el("small", { class: "quiet", id: `${id}-hint` }, hint) : null, control);
}

/** Create a select with [value, text] options. */
export const choice = (attributes, options) => el("select", attributes, ...options.map(([value, text]) => el("option", { value }, text)));

/** Show a sentence in place of the page's content, which the viewer may not see. An empty one shows the content. */
export function showNoAccess(sentence) {
  $("no-access").textContent = sentence;
  $("no-access").hidden = !sentence;
  $("main").hidden = document.querySelector("header .facts").hidden = Boolean(sentence);
}

export function themeButton(changed) {
  const order = ["", "light", "dark"], names = { "": gettext("Theme: system"), light: gettext("Theme: light"), dark: gettext("Theme: dark") };
  const root = document.documentElement, button = $("theme");
  const show = () => { button.textContent = names[root.dataset.theme ?? ""]; };
  button.addEventListener("click", () => {
    const next = order[(order.indexOf(root.dataset.theme ?? "") + 1) % order.length];
    if (next) { root.dataset.theme = next; localStorage.setItem("theme", next); }
    else { delete root.dataset.theme; localStorage.removeItem("theme"); }
    show();
    changed();
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", changed);
  show();
}

// --- calls to the server

// The parameter of an address that names a market.
export const MARKET = "market";
export const marketInAddress = () => new URLSearchParams(location.search).get(MARKET) ?? "";

/** Return a path of the server for the market that this page shows. */
export const inMarket = (path) => (marketInAddress() ? `${path}?${MARKET}=${encodeURIComponent(marketInAddress())}` : path);

let checkViewer = async () => false;

/** Run ``check()`` when the server may have refused the viewer's token. It resolves to true if there is a new one. */
export const onRefusal = (check) => { checkViewer = check; };

let role = "";

/** Make all calls in one of the viewer's roles. With an empty name, the server chooses the role. */
export const actAs = (name) => { role = name; };

export async function ask(method, request) {
  const headers = { "Content-Type": "application/json", "Accept-Language": language, "gig-role": role };
  const send = () => fetch(inMarket(`/api/${method}`), { method: "POST", headers, body: JSON.stringify(request) });
  const response = await send();
  return readResponse(response.status === 401 && await checkViewer() ? await send() : response);
}

/** Return the JSON of a response. Throws an Error with the server's message if the call failed. */
export async function readResponse(response) {
  const text = await response.text();
  let body = {};
  try { body = JSON.parse(text); } catch { body = { message: text }; }
  if (response.status === 401) checkViewer();
  if (!response.ok) throw Object.assign(new Error(body.message || `HTTP ${response.status}`), { status: response.status });
  return body;
}

/** Return an idempotency key for a call that changes something. A repeated call with the same key changes nothing more. */
export const requestId = () => `page-${[...crypto.getRandomValues(new Uint8Array(12))].map((byte) => byte.toString(16).padStart(2, "0")).join("")}`;

export const RETRY_MS = 1500;
// For each open feed, the function that connects it again.
const feeds = new Set();

/** Connect all feeds again without a notice, so that they use a new token. */
export const reopenFeeds = () => { for (const reopen of feeds) reopen(); };

// A server that sends nothing for this long counts as lost, even if the connection stays open.
const SILENCE_MS = 30_000;

/** Receive server-sent events, also after a restart of the server. Returns a function that ends them. ``lost()``: runs when they stop coming. */
export function feed(path, handlers, lost = () => {}) {
  let source, timer, ended = false;
  const status = $("connection");
  const say = (state, text) => { if (status.textContent !== text) { status.className = state; status.textContent = text; } };
  const later = (work, delayMs) => { clearTimeout(timer); timer = setTimeout(work, delayMs); };
  const retry = () => {
    say("away", gettext("reconnecting…"));
    lost();
    source.close();
    checkViewer(); // an error event does not contain the status
    later(open, RETRY_MS);
  };
  const open = () => {
    if (ended) return;
    source = new EventSource(path);
    later(retry, SILENCE_MS);
    for (const [name, handle] of Object.entries(handlers)) {
      source.addEventListener(name, (event) => { say("live", gettext("live")); later(retry, SILENCE_MS); handle(JSON.parse(event.data)); });
    }
    source.addEventListener("error", retry);
  };
  say("", gettext("connecting…"));
  open();
  const reopen = () => { source.close(); open(); };
  feeds.add(reopen);
  return () => { feeds.delete(reopen); ended = true; clearTimeout(timer); source.close(); };
}
