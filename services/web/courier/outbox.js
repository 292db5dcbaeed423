// What the phone keeps in IndexedDB: the reports and positions that wait for the server, and the last known state.
import { ask, requestId } from "/assets/shared/calls.js";
import { timestamp } from "/assets/shared/formats.js";

// Enough for a photo at 100 kbit/s, and for any other call.
const PHOTO_MS = 180_000;
const CALL_MS = 20_000;
// A batch of this many positions fits into one request.
const BATCH = 500;
const MIN_POSITIONS = 20;
// Other jobs wait this long for an entry that is being sent.
const PATIENCE_MS = 10_000;
// The pause before a stuck entry is sent again. It doubles each time, up to the longest one.
const FIRST_PAUSE_MS = 4000;
const MAX_PAUSE_MS = 120_000;
// The codes with which the market itself refuses a request for good. After any other error, the entry stays.
const FINAL = ["invalid_argument", "failed_precondition", "not_found", "already_exists", "permission_denied"];
const STORE = "records";
const STATE = "state";

/**
 * The entries, which leave in order for each job. Each has `positions`, or a `method` and its `request`.
 *
 * `isSent`: the server has carried it out. It stays until the page has read the resulting state, and its request id
 * makes a repetition harmless. `hasWrongCode`: it waits for the right code, and holds up the later entries about its
 * `jobId`. `tapTime`: when the courier began or ended a shift or a break, in seconds by the server's clock.
 */
export let entries = [];
/**
 * The entries that fail although the server responds to other calls. Each has the HTTP `status` (none if the transfer
 * broke off), its `pauseMs` and the `retryTime`.
 */
export const stuck = new WeakMap();
const sending = new Set();
// How many positions leave in one request. It shrinks if a proxy refuses that many.
let positionsAtOnce = BATCH;
// An overloaded server asks the page to keep its positions until this time, by performance.now().
let nextUploadTime = 0;
let database;
let courierId;
let lastKey = 0;

const resultOf = (request) =>
  new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });

const write = (change) =>
  new Promise((resolve, reject) => {
    const transaction = database.transaction(STORE, "readwrite");
    transaction.oncomplete = resolve;
    transaction.onabort = () => reject(transaction.error);
    change(transaction.objectStore(STORE));
  });

const keep = (entry) => write((store) => store.put(entry, entry.key));

/** Load what the phone keeps for a courier of a market. Resolves to the state that `saveState` got last, if any. */
export async function open(market, id) {
  const opening = indexedDB.open(`courier ${market} ${id}`);
  opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
  [database, courierId] = [await resultOf(opening), id];
  const store = database.transaction(STORE).objectStore(STORE);
  const state = resultOf(store.get(STATE));
  entries = await resultOf(store.getAll(IDBKeyRange.bound(0, Infinity)));
  lastKey = entries.at(-1)?.key ?? 0;
  return state;
}

/** Keep the state, and in the same transaction remove the entries whose effect it contains. */
export function saveState(state, settled = []) {
  entries = entries.filter((entry) => !settled.includes(entry));
  return write((store) => {
    store.put(state, STATE);
    for (const { key } of settled) store.delete(key);
  });
}

function remove(removed) {
  entries = entries.filter((entry) => !removed.includes(entry));
  return write((store) => {
    for (const { key } of removed) store.delete(key);
  });
}

/**
 * Call a method of CourierService now.
 * @template {api.MethodOf<"CourierService">} M
 * @param {M} method
 * @param {api.Request<`CourierService/${M}`>} request
 * @returns {Promise<api.Response<`CourierService/${M}`>>}
 */
export const call = (method, request = {}) =>
  ask(
    `CourierService/${method}`,
    { courierId, ...request },
    AbortSignal.timeout(method === "AddProof" ? PHOTO_MS : CALL_MS),
  );

/** The reason in the ErrorInfo of a failed call. */
export const reasonOf = (problem) => problem.details?.find(({ type }) => type === "google.rpc.ErrorInfo")?.debug.reason;

/**
 * A method that can wait in the outbox. Those of other services than CourierService have their full name.
 * @typedef {api.MethodOf<"CourierService"> | "PayService/AddExpense" | "RatingService/RateJob"} Method
 */
/**
 * @template {Method} M
 * @typedef {api.Request<Extract<M | `CourierService/${M}`, api.Method>>} Request
 */

/**
 * Keep a call until the server has it. ``about``: more fields of the entry. Throws if the phone has no space.
 * @template {Method} M
 * @param {M} method
 * @param {Request<M>} request
 */
export async function add(method, request, about = {}) {
  const entry = { key: ++lastKey, method, request: { requestId: requestId(), ...request }, ...about };
  entries.push(entry);
  try {
    await keep(entry);
  } catch (problem) {
    entries = entries.filter((other) => other !== entry);
    throw problem;
  }
}

/**
 * Keep a position with the present time. Positions and reports leave in their order, because the server checks each
 * report against them.
 */
export function addPosition({ latitude, longitude, accuracy }) {
  const last = entries.at(-1);
  if (!last?.positions || sending.has(last) || last.positions.length === BATCH)
    entries.push({ key: ++lastKey, positions: [] });
  entries.at(-1).positions.push({ latitude, longitude, accuracy, time: Date.now() });
  return keep(entries.at(-1));
}

/** Return whether there is a reason to send now. Reports never wait, and take the positions before them along. */
export const isDue = () => entries.some(({ positions }) => !positions || performance.now() >= nextUploadTime);

/** @returns {api.LocationBatch} */
function batchOf(positions) {
  const start = Math.min(...positions.map(({ time }) => time));
  const now = Date.now();
  // Without a time, a position counts as now, whatever the phone's clock shows.
  const times =
    now - start < 1000
      ? {}
      : { startTime: timestamp(start / 1000), offsetsMs: positions.map(({ time }) => time - start) };
  return {
    latitudes: positions.map(({ latitude }) => latitude),
    longitudes: positions.map(({ longitude }) => longitude),
    accuraciesMetres: positions.map(({ accuracy }) => accuracy ?? 0),
    clientTime: timestamp(now / 1000),
    ...times,
  };
}

/** Send a report again with another code. It keeps its time. */
export function correctCode(entry, code) {
  Object.assign(entry, {
    hasWrongCode: false,
    request: { requestId: requestId(), progress: { ...entry.request.progress, code } },
  });
  return keep(entry);
}

/** End the pause of a stuck entry. ``content``: another image for a proof. The reports after it keep their times. */
export async function retry(entry, content) {
  if (!stuck.has(entry)) return;
  stuck.get(entry).retryTime = 0;
  if (!content) return;
  entry.request = { ...entry.request, requestId: requestId(), content };
  await keep(entry);
}

/** Remove a report, and the later ones about its job. */
export function discard(entry) {
  if (entry.method === "ChooseNextStop") return remove([entry]); // no report depends on it
  return remove(entries.filter(({ key, jobId }) => key >= entry.key && jobId === entry.jobId));
}

/**
 * Return the courier's work, as the response of GetCourier.
 * @returns {Promise<api.GetCourierResponse>}
 */
export const readWork = () =>
  call("GetCourier").catch((problem) => {
    if (problem.code === "not_found") return {}; // never online yet
    throw problem;
  });

async function deliver(entry) {
  if (entry.positions) {
    while (entry.positions.length) {
      const positions = entry.positions.slice(0, positionsAtOnce);
      const { uploadInterval = "0s" } = await call("ReportLocations", { locations: batchOf(positions) });
      nextUploadTime = performance.now() + 1000 * Number.parseFloat(uploadInterval);
      entry.positions.splice(0, positions.length);
    }
    await remove([entry]);
  } else {
    if (entry.method === "GoOnline") entry.request.online.clientTime = timestamp(Date.now() / 1000);
    if (entry.method.includes("/"))
      await ask(/** @type {api.Method} */ (entry.method), entry.request, AbortSignal.timeout(CALL_MS));
    else await call(/** @type {api.MethodOf<"CourierService">} */ (entry.method), entry.request);
    entry.isSent = true;
  }
  stuck.delete(entry);
}

/** Return whether the market has refused an entry for good. If it cannot use an image, another one can replace it. */
const isFinal = ({ method }, { code }) =>
  FINAL.includes(code) && !(method === "AddProof" && code === "invalid_argument");

function postpone(entry, { status }) {
  const pauseMs = stuck.has(entry) ? Math.min(2 * stuck.get(entry).pauseMs, MAX_PAUSE_MS) : FIRST_PAUSE_MS;
  stuck.set(entry, { status, pauseMs, retryTime: performance.now() + pauseMs });
  if (entry.positions) positionsAtOnce = Math.max(Math.floor(positionsAtOnce / 2), MIN_POSITIONS);
}

/** Send an entry, and keep or drop it if that fails. Throws if all entries must wait. */
async function attempt(entry, refused, hasFailed = stuck.has(entry)) {
  try {
    await deliver(entry);
  } catch (problem) {
    const reason = reasonOf(problem);
    if (reason === "TOO_MANY_CODES") return;
    // A limit on positions passes soon, and the server needs them to believe the reports.
    if (entry.positions && problem.status === 429) throw problem;
    if (!isFinal(entry, problem)) {
      await readWork(); // if this small call fails too, the cause is not the entry
      return hasFailed ? postpone(entry, problem) : attempt(entry, refused, true);
    }
    stuck.delete(entry);
    entry.hasWrongCode = reason === "WRONG_CODE";
    if (entry.label) await refused(entry, problem);
    await (entry.hasWrongCode ? keep(entry) : remove([entry]));
  }
}

/** Return whether an entry must wait: for a code, a response or a pause, or for an earlier entry about its job. */
function isHeld(entry) {
  if (entry.hasWrongCode || sending.has(entry) || stuck.get(entry)?.retryTime > performance.now()) return true;
  const earlier = entries.filter(({ key, isSent }) => key < entry.key && !isSent);
  if (entry.positions) return earlier.some(({ positions }) => positions);
  // Taps keep their order. The end of the shift would take a job whose pickup the server does not know yet.
  const waitsFor = ({ jobId, tapTime }) =>
    jobId ? jobId === entry.jobId || entry.method === "GoOffline" : tapTime && entry.tapTime;
  return earlier.some(waitsFor);
}

/**
 * Send the entries in order, except those that must wait. ``refused(entry, problem)``: runs for a report that the market
 * refuses. Throws if the server cannot be reached.
 */
export async function flush(refused) {
  for (const entry of [...entries]) {
    if (entry.isSent || !entries.includes(entry) || isHeld(entry)) continue;
    sending.add(entry);
    await Promise.race([
      attempt(entry, refused).finally(() => sending.delete(entry)),
      new Promise((resolve) => {
        setTimeout(resolve, PATIENCE_MS);
      }),
    ]);
    if (sending.has(entry)) await readWork(); // on a dead connection, the rest keeps its order
  }
}
