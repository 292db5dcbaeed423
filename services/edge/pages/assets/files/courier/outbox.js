// What the phone keeps in IndexedDB: the reports and positions that wait for the server, and the last known state.
import { ask, requestId } from "/assets/shared/calls.js";
import { timestamp } from "/assets/shared/formats.js";

// Enough for a photo at 100 kbit/s, and for any other call.
const PHOTO_MS = 180_000;
const CALL_MS = 20_000;
// A batch of this many positions fits into one request.
const BATCH = 500;
// Errors after which the same request can succeed. A response without a code comes from a proxy.
const PASSING = [undefined, "unavailable", "deadline_exceeded", "resource_exhausted", "unauthenticated"];
const STORE = "records";
const STATE = "state";

/**
 * The entries, in the order in which they leave. Each has `positions`, or a `method` and its `request`.
 *
 * `isSent`: the server has carried it out. It stays until the page has read the resulting state, and its request id
 * makes a repetition harmless. `hasWrongCode`: it waits for the right code, and holds up the later entries about its
 * `jobId`.
 */
export let entries = [];
let database;
let courierId;
let lastKey = 0;
let sending = null;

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

/** Call a method of CourierService now. */
export const call = (method, request = {}) =>
  ask(
    `CourierService/${method}`,
    { courierId, ...request },
    AbortSignal.timeout(method === "AddProof" ? PHOTO_MS : CALL_MS),
  );

/** The reason in the ErrorInfo of a failed call. */
export const reasonOf = (problem) => problem.details?.find(({ type }) => type === "google.rpc.ErrorInfo")?.debug.reason;

/** Keep a call until the server has it. ``about``: more fields of the entry. Throws if the phone has no space. */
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
export function addPosition({ latitude, longitude }) {
  const last = entries.at(-1);
  if (!last?.positions || last === sending || last.positions.length === BATCH)
    entries.push({ key: ++lastKey, positions: [] });
  entries.at(-1).positions.push({ latitude, longitude, time: Date.now() });
  return keep(entries.at(-1));
}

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

/** Remove a report, and the later ones about its job. */
export const discard = (entry) => remove(entries.filter(({ key, jobId }) => key >= entry.key && jobId === entry.jobId));

/** Return whether an entry is held back by an earlier report. ``heldJobs``: the ids of the jobs with such reports. */
function isHeld(entry, heldJobs) {
  // The end of the shift would take a job from the courier whose pickup the server does not know yet.
  if (entry.method === "GoOffline" && heldJobs.size) return true;
  return heldJobs.has(entry.jobId);
}

async function deliver(entry) {
  if (entry.positions) {
    await call("ReportLocations", { locations: batchOf(entry.positions) });
    await remove([entry]);
  } else {
    await call(entry.method, entry.request);
    entry.isSent = true;
  }
}

/** Keep or drop an entry that the server has not accepted. Returns whether later reports about its job must wait. */
async function handleProblem(entry, problem, refused) {
  const reason = reasonOf(problem);
  if (reason === "TOO_MANY_CODES") return true;
  if (PASSING.includes(problem.code)) throw problem;
  if (reason === "WRONG_CODE") entry.hasWrongCode = true;
  if (entry.jobId) await refused(entry, problem);
  await (entry.hasWrongCode ? keep(entry) : remove([entry]));
  return reason === "WRONG_CODE";
}

/**
 * Send the entries in order. ``refused(entry, problem)``: runs for a report that the server refuses. Throws if the rest
 * must wait.
 */
export async function flush(refused) {
  const heldJobs = new Set();
  for (const entry of [...entries]) {
    if (entry.hasWrongCode) heldJobs.add(entry.jobId);
    if (entry.isSent || isHeld(entry, heldJobs) || !entries.includes(entry)) continue;
    sending = entry;
    try {
      await deliver(entry);
    } catch (problem) {
      if (await handleProblem(entry, problem, refused)) heldJobs.add(entry.jobId);
    } finally {
      sending = null;
    }
  }
}
