// The client for the public API: unary requests, and streams that reconnect after a server restart.

import { announce } from "/assets/shared/current.js";
import { $, el } from "/assets/shared/elements.js";
import { capital, useTimeZone } from "/assets/shared/formats.js";
import { gettext, language } from "/assets/shared/language.js";
import { market, money } from "/assets/shared/money.js";
import { idsWithoutNumber, learn, learnNumbers, replaceIds } from "/assets/shared/names.js";

// The URL query parameter that selects a market.
export const MARKET = "market";
export const marketInAddress = () => new URLSearchParams(location.search).get(MARKET) ?? "";

/** Add this page's market to a server path as a query parameter. */
export const inMarket = (path) =>
  marketInAddress() ? `${path}?${MARKET}=${encodeURIComponent(marketInAddress())}` : path;

let checkViewer = async () => false;

/** Register ``check()`` to run when the viewer's token may have been rejected. It resolves to true after a renewal. */
export const onRefusal = (check) => {
  checkViewer = check;
};

let describeError = (body) => body.message;

/** Register ``describe(body)`` to word the server's errors, whose own messages are in English. */
export const wordErrorsWith = (describe) => {
  describeError = describe;
};

let role = "";

/** Set the role in which all requests are made. If the name is empty, the server chooses the role. */
export const actAs = (name) => {
  role = name;
};

/** Return whether the server has shut down because the demo is over. */
export const hasDemoEnded = () => "ended" in document.body.dataset;

/** Return the error to report when a request gets no response. */
export const unreachableError = () =>
  Object.assign(
    new Error(
      hasDemoEnded() ? gettext("The demo has ended.") : gettext("Can’t reach the server. Check your connection."),
    ),
    { isUnreachable: true },
  );

function post(method, type, body, signal) {
  const send = () =>
    fetch(inMarket(`/api/${method}`), {
      method: "POST",
      headers: { "Content-Type": type, "Accept-Language": language, "gig-role": role },
      body,
      signal,
    });
  return send().catch((problem) => {
    throw signal?.aborted ? problem : unreachableError();
  });
}

/**
 * Call an RPC method, such as JobService/GetJob, with a JSON request. Throws the same errors as `readResponse`, or an
 * error without a `status` if the server is unreachable.
 * @template {api.Method} M
 * @param {M} method
 * @param {api.Request<M>} request
 * @param {AbortSignal} [signal]
 * @returns {Promise<api.Response<M>>}
 */
export async function ask(method, request = {}, signal = undefined) {
  const send = () => post(method, "application/json", JSON.stringify(request), signal);
  learn(request); // an error message may mention the people in the request
  const response = await send();
  return readResponse(response.status === 401 && (await checkViewer()) ? await send() : response);
}

// In the Connect protocol, each streamed message is prefixed with a flags byte and a four-byte length.
const HEAD = 5;
const LAST = 2;

/**
 * Yield the responses of a server-streaming method. Throws like `ask`, including when the stream ends with an error.
 * @template {api.Method} M
 * @param {M} method
 * @param {api.Request<M>} request
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<api.Response<M>>}
 */
export async function* stream(method, request, signal) {
  const text = new TextEncoder().encode(JSON.stringify(request));
  const head = new DataView(new ArrayBuffer(HEAD));
  head.setUint32(1, text.length);
  const response = await post(method, "application/connect+json", new Blob([head, text]), signal);
  if (!response.ok) await readResponse(response);
  const reader = response.body.getReader();
  try {
    yield* messagesOf(reader);
  } finally {
    reader.cancel().catch(() => {}); // cancels the RPC on the server if the caller stops iterating
  }
}

async function* messagesOf(reader) {
  let bytes = new Uint8Array();
  for (;;) {
    const end = bytes.length < HEAD ? Infinity : HEAD + new DataView(bytes.buffer).getUint32(1);
    if (bytes.length < end) {
      const { value, done } = await reader.read();
      if (done) return;
      bytes = new Uint8Array(await new Blob([bytes, value]).arrayBuffer());
      continue;
    }
    const message = JSON.parse(new TextDecoder().decode(bytes.subarray(HEAD, end)));
    if (!(bytes[0] & LAST)) yield await withNames(message);
    else if (message.error) throw Object.assign(new Error(message.error.message), message.error);
    bytes = bytes.slice(end);
  }
}

/**
 * Fetch the job numbers for any job IDs in ``words``, so that `jobNumber` can return them.
 * @param {string[]} words
 */
export async function loadNumbers(words) {
  const jobIds = idsWithoutNumber(words);
  if (!jobIds.length) return;
  const response = await ask("PageService/GetJobNumbers", { jobIds }, AbortSignal.timeout(3000)).catch(() => ({}));
  learnNumbers(jobIds, response);
}

/** Replace the IDs in a message's sentences with names and job numbers. Modifies the message and returns it. */
export async function withNames(message) {
  const sentences = learn(message);
  await loadNumbers(sentences.flatMap(([holder, key]) => String(holder[key]).split(/[^\w-]/)));
  for (const [holder, key] of sentences) holder[key] = replaceIds(String(holder[key]));
  return message;
}

/**
 * Note a policy's kinds of jobs, vehicles and priced skills in `market`.
 * @param {api.Policy} policy
 */
export function learnPolicy({ fares, pays, capacities = [] }) {
  market.hasRides = fares.some(({ kind }) => kind === "JOB_KIND_RIDE");
  market.vehicleTypes = capacities.map(({ vehicleType }) => vehicleType);
  market.pricedSkills = [...new Set([...fares, ...pays].map(({ skill }) => skill).filter(Boolean))];
}

/** Fetch and return the market's policy, and set the currency and time zone used for formatting. */
export async function loadMarket() {
  const { policy, currencyDigits = 0, simulated } = await ask("OversightService/GetPolicy");
  if (simulated) showSimulated();
  market.currency = { code: policy.currencyCode, digits: currencyDigits };
  learnPolicy(policy);
  useTimeZone(policy.timeZone || "UTC");
  return policy;
}

/** Fetch the market's zones as GeoJSON. Returns an empty object if there are none. */
export async function loadZones() {
  const { geojson } = await ask("PageService/GetMapZones");
  return JSON.parse(geojson || "{}");
}

/** Return one of an RPC error's google.rpc details, such as "BadRequest", or an empty object. */
export const detailOf = (problem, type) =>
  problem.details?.find((detail) => detail.type === `google.rpc.${type}`)?.debug ?? {};

/** Return the reason code of a failed RPC. */
export const reasonOf = (problem) => detailOf(problem, "ErrorInfo").reason;

/** Return why there are no measures, if a problem says that they are being rebuilt, and otherwise an empty string. */
export const rebuildingText = (problem) =>
  reasonOf(problem) === "MEASURES_REBUILDING"
    ? gettext("The stats are being recalculated after an update. Pay isn’t affected.")
    : "";

/** Return [field path, description] for each invalid field in a failed RPC. Limits on amounts are given as money. */
export function invalidFieldsOf(problem) {
  const {
    field: amountField,
    min_minor_units: low,
    max_minor_units: high,
  } = detailOf(problem, "ErrorInfo").metadata ?? {};
  return detailOf(problem, "BadRequest").fieldViolations?.map(({ field = "", description }) => {
    if (!high || field !== amountField) return [field, description];
    const [min, max] = [low, high].map((limit) => money(limit, market.currency));
    return [field, gettext("Enter an amount from {min} to {max}.", { min, max })];
  });
}

/** Return the label for a field path. */
function labelOf(path) {
  if (path === "compensation_minor_units") return gettext("Compensation");
  if (path.endsWith("minor_units")) return gettext("Amount");
  return capital(/(\w*)(\[\d+\])?$/.exec(path)[1].replaceAll("_", " "));
}

/**
 * Parse a response's JSON body. If the request failed, throws an Error with the server's message, the HTTP `status`,
 * and the Connect `code` and `details`.
 */
export async function readResponse(response) {
  const text = await response.text();
  let body;
  try {
    body = JSON.parse(text);
  } catch {
    body = { message: text };
  }
  if (response.status === 401) checkViewer();
  // Policy errors keep their field paths, because the policy's author needs them.
  const invalid = invalidFieldsOf(body);
  if (invalid && !response.url.includes("Policy"))
    body.message = invalid.map(([path, text]) => (path ? `${labelOf(path)}: ${text}` : text)).join("; ");
  await withNames({ body });
  // A proxy or a captive portal may return its own HTML page with status 200.
  if (!response.ok || response.headers.get("Content-Type")?.startsWith("text/html"))
    throw Object.assign(new Error(describeError(body) || `HTTP ${response.status}`), {
      status: response.status,
      code: body.code,
      details: body.details ?? [],
    });
  return body;
}

/** Generate an idempotency key for a mutating request. Retries with the same key take effect only once. */
export const requestId = () =>
  `page-${[...crypto.getRandomValues(new Uint8Array(12))].map((byte) => byte.toString(16).padStart(2, "0")).join("")}`;

export const RETRY_MS = 1500;
// The reconnect function of each open feed.
const feeds = new Set();

/** Silently reconnect all feeds so that they use the new token. */
export const reopenFeeds = () => {
  for (const reopen of feeds) reopen();
};

// The connection is considered lost after this long without a message, even if it is still open.
const SILENCE_MS = 30_000;

/** Say in the header bar that the market's work and pay are not real. */
export function showSimulated() {
  if (!$("simulated")) $("connection").before(el("span", { id: "simulated", class: "badge" }, gettext("Simulated")));
}

/** Show the connection status in the header bar. ``state`` is "live", "away" or "". */
export function showConnection(state, text) {
  const status = $("connection");
  if (status.className === "away" && state !== "away") announce("connection");
  if (status.textContent !== text) {
    status.className = state;
    status.textContent = text;
  }
}

/**
 * Subscribe to a stream and pass each response to ``handle``, reconnecting automatically after a failure or a server
 * restart. ``lost()`` runs whenever the connection is lost.
 * @template {api.Method} M
 * @param {M} method
 * @param {api.Request<M>} request
 * @param {(response: api.Response<M>) => void} handle
 */
export function feed(method, request, handle, lost = () => {}) {
  let call;
  let timer;
  const later = (work, delayMs) => {
    clearTimeout(timer);
    timer = setTimeout(work, delayMs);
  };
  const retry = () => {
    if (hasDemoEnded()) return;
    showConnection("away", gettext("reconnecting…"));
    lost();
    call.abort();
    checkViewer(); // the token may have expired, or the device may have been signed out
    later(open, RETRY_MS);
  };
  const receive = (response) => {
    showConnection("live", gettext("live"));
    later(retry, SILENCE_MS);
    queueMicrotask(() => handle(response)); // so that a rendering error is not mistaken for a lost connection
  };
  const open = async () => {
    if (hasDemoEnded()) return;
    call?.abort();
    call = new AbortController();
    const { signal } = call;
    later(retry, SILENCE_MS);
    try {
      for await (const response of stream(method, request, signal)) receive(response);
    } catch {
      // Whatever the error, the page shows "reconnecting…" and retries.
    }
    if (!signal.aborted) retry();
  };
  showConnection("", gettext("connecting…"));
  feeds.add(open);
  open();
}
