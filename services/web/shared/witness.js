// Keep the newest checkpoint of the market's log and the courier's receipts, and warn if the past has changed.
import { ask, marketInAddress } from "/assets/shared/calls.js";
import { $, button, el, saveFile, showItems } from "/assets/shared/elements.js";
import { epoch, exactTime, localDate, monthAfter } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { extendsTree, openCheckpoint, provedLines } from "/assets/shared/merkle.js";
import { minorUnits, sum } from "/assets/shared/money.js";
import { markets } from "/assets/shared/names.js";
import { forgetPay, RECEIPTS, SHIFTS, viewerId } from "/assets/shared/session.js";

const LOGS = "logs";
const KEPT_RECEIPTS = 100;
// The server gives no receipt for more events.
const RECEIPT_EVENTS = 2000;
const CALL_MS = 20_000;
const SEALING_PAUSE_MS = 10_000;
// A server that gives statements but no proofs for this long has had time to hash its log.
const REFUSAL_S = 86_400;
// Fewer failures in a row can be chance, such as the last call of one shift and the first of the next.
const REFUSALS = 4;
// On the viewer's own computer, each demonstration is a new market at the same address.
const IS_LOCAL = ["localhost", "127.0.0.1"].includes(location.hostname);
const now = () => Date.now() / 1000;

// --- what the device keeps. Unlike localStorage, a cache shows each write to all tabs at once, and has enough space.

const marketId = () => marketInAddress() || [...markets][0];
const pathOf = (...parts) => `/kept/${[marketId(), ...parts].map(encodeURIComponent).join("/")}/`;
const read = async (cacheName, path) => (await caches.match(path, { cacheName }))?.json();
const write = async (cacheName, path, value) =>
  (await caches.open(cacheName)).put(path, new Response(JSON.stringify(value)));

/**
 * Run ``work(log)`` in one tab at a time, then keep the log and show its warnings. `log.newest`: the last checkpoint.
 * `log.alarms`: the checkpoints that a later one did not extend, each with that `conflict`.
 */
const withLog = (work) =>
  navigator.locks.request(pathOf(), async () => {
    const log = (await read(LOGS, pathOf())) ?? { alarms: [] };
    await work(log);
    draw(log);
    await write(LOGS, pathOf(), log);
  });

/** Return the addresses of the viewer's receipts from the time after so many alarms, the oldest first. */
async function receiptsAfter(alarms) {
  const keys = await (await caches.open(RECEIPTS)).keys();
  return keys.filter(({ url }) => url.includes(pathOf(viewerId(), alarms)));
}

// --- checks

/**
 * Call a method that returns a checkpoint. It becomes the newest, also after an alarm, so that checks go on.
 * @param {"LogService/GetCheckpoint" | "LogService/GetReceipt"} method
 * @param {Partial<api.GetReceiptRequest>} request
 */
async function advance(log, method, request = {}) {
  const old = log.newest && (await openCheckpoint(log.newest));
  /** @type {api.GetCheckpointResponse & api.GetReceiptResponse} */
  const response = await ask(method, { ...request, knownSize: old?.size.toString() }, AbortSignal.timeout(CALL_MS));
  const { checkpoint, verifierKey } = response.receipt ?? response;
  const newest = { checkpoint, verifierKey };
  const tree = await openCheckpoint(newest);
  const isSameKey = verifierKey === log.newest?.verifierKey;
  if (old && !isSameKey && IS_LOCAL) {
    log.alarms = [];
    await forgetPay();
  } else if (old && !(isSameKey && (await extendsTree(old, tree, response.consistency)))) {
    const { consistency, rewinds = [] } = response;
    // A rewind that the device knew before explains nothing new.
    const rewind = rewinds[0]?.time === log.rewindTime ? undefined : rewinds[0];
    log.alarms.push({ ...log.newest, time: now(), conflict: { ...newest, consistency, rewind } });
  }
  log.newest = newest;
  log.rewindTime = response.rewinds?.[0]?.time ?? log.rewindTime;
  return response;
}

/**
 * Resolve to whether a receipt has the times, jobs and amounts of a statement. It may also have later lines.
 * @param {api.Receipt} receipt
 * @param {api.GetStatementResponse} response
 */
async function proves(receipt, { lines = [], transfers = [], total }) {
  const proved = await provedLines(receipt).catch(() => null);
  if (!proved || receipt.workerId !== viewerId()) return false;
  const pageLines = [...lines, ...transfers];
  const last = Math.max(...pageLines.map(({ sequence }) => Number(sequence)));
  const ofPage = pageLines.map((line) => [
    line.sequence,
    Date.parse(line.time),
    line.jobId,
    minorUnits(line.minorUnits),
  ]);
  const ofLog = proved
    .filter(({ sequence }) => sequence <= last)
    .map((line) => [line.sequence, BigInt(line.time_us) / 1000n, line.job_id, line.minor_units]);
  const isSum = sum(lines.map((line) => minorUnits(line.minorUnits))) === minorUnits(total.minorUnits);
  return isSum && ofPage.map(String).sort().join() === ofLog.map(String).sort().join();
}

/**
 * Return whether a statement lacks a line of its period that one of the receipts has.
 * @param {api.GetStatementResponse} statement
 * @param {api.Receipt[]} receipts
 */
function lacksLines({ startTime, endTime, lines = [], transfers = [] }, receipts) {
  const shown = Map.groupBy([...lines, ...transfers], (line) =>
    String([Date.parse(line.time), line.jobId, minorUnits(line.minorUnits)]),
  );
  return receipts.some(({ entries }) => {
    const keys = entries.flatMap((entry) => {
      const pay = JSON.parse(entry.pay);
      const time = Number(BigInt(pay.time_us) / 1000n);
      const isInPeriod = time >= Date.parse(startTime) && time < Date.parse(endTime);
      return isInPeriod ? pay.lines.map((line) => String([time, pay.job_id, line.minor_units])) : [];
    });
    return [...Map.groupBy(keys, String)].some(([key, held]) => held.length > (shown.get(key)?.length ?? 0));
  });
}

/**
 * Resolve to whether a statement has lost or changed a line of any kept receipt, whatever its period.
 * @param {api.GetStatementResponse} statement
 */
async function hasLostLines(log, statement) {
  const { startTime, endTime } = statement;
  const overlapping = (await receiptsAfter(log.alarms.length)).filter(({ url }) => {
    const [start, end] = url.split("/").slice(-3).map(decodeURIComponent);
    return start < endTime && end > startTime;
  });
  const receipts = await Promise.all(overlapping.map((path) => read(RECEIPTS, path)));
  if (!lacksLines(statement, receipts)) return false;
  // A receipt can be newer than the statement.
  const request = { workerId: viewerId(), startTime, endTime };
  const again = await ask("PayService/GetStatement", request, AbortSignal.timeout(CALL_MS)).catch(() => statement);
  return lacksLines(again, receipts);
}

// Whether the last statement, and the last timesheet, lack something that the device holds.
const lost = { lines: false, shifts: false };
// The last statement that was compared with a receipt: its `content`, and the `receipt` if it `agrees`.
let checked = {};

/** @param {api.GetStatementResponse} statement */
async function checkReceipt(log, statement) {
  const { startTime, endTime, lines = [], transfers = [], total } = statement;
  if (new Set([...lines, ...transfers].map(({ sequence }) => sequence)).size > RECEIPT_EVENTS) {
    checked = {};
    return;
  }
  const content = JSON.stringify([startTime, endTime, lines, transfers, total, log.alarms.length]);
  if (content === checked.content) return;
  const { receipt } = await advance(log, "LogService/GetReceipt", { workerId: viewerId(), startTime, endTime });
  const path = pathOf(viewerId(), log.alarms.length, startTime, endTime);
  checked = { content, receipt, agrees: await proves(receipt, statement) };
  if (lost.lines || !checked.agrees || !receipt.entries) return;
  await write(RECEIPTS, path, receipt);
  const cache = await caches.open(RECEIPTS);
  for (const old of (await receiptsAfter(log.alarms.length)).slice(0, -KEPT_RECEIPTS)) await cache.delete(old);
}

let latest = null;

/**
 * Check the log, and a statement that the server has just sent. Warnings appear in the element `log-warnings`. Resolves
 * to the receipt if it proves the statement.
 */
export async function witness(statement) {
  if (!isSecureContext || !marketId()) return null;
  let receipt = null;
  latest = statement;
  const check = async (log) => {
    draw(log);
    if (statement !== latest) return;
    // A new checkpoint can end the kept receipts. Without one, they still count.
    const checkpoint = advance(log, "LogService/GetCheckpoint");
    await Promise.allSettled([checkpoint]);
    lost.lines = await hasLostLines(log, statement);
    try {
      await checkpoint;
      await checkReceipt(log, statement);
      receipt = checked.agrees && !lost.lines ? checked.receipt : null;
      log.refused = null;
    } catch (problem) {
      // A lost connection counts too: the server has just sent a statement, and could drop only these calls.
      log.refused = { first: log.refused?.first ?? now(), last: now(), count: (log.refused?.count ?? 0) + 1 };
      if (JSON.stringify(problem.details)?.includes("LOG_BEING_SEALED"))
        setTimeout(() => statement === latest && witness(statement), SEALING_PAUSE_MS);
    }
  };
  await withLog(check).catch(() => {}); // the browser may forbid storage
  return receipt;
}

/** @param {api.GetTimesheetResponse} sheet */
const versionsOf = ({ rows = [] }) => Object.fromEntries(rows.map((row) => [row.shift.shiftId, Number(row.sequence)]));

/**
 * Warn if a month's timesheet has lost a shift that this device saw in it, or a correction of one.
 * @param {string} month
 * @param {api.GetTimesheetResponse} sheet
 */
export async function witnessTimesheet(month, sheet) {
  if (!isSecureContext || !marketId()) return;
  const check = async (log) => {
    const path = () => pathOf(viewerId(), log.alarms.length, month);
    const lacksShifts = async (versions, before = {}, after = {}) =>
      Object.entries((await read(SHIFTS, path())) ?? {}).some(
        ([id, kept]) => !(versions[id] >= kept || before[id] > kept || after[id] > kept),
      );
    let versions = versionsOf(sheet);
    let neighbours = [];
    if (await lacksShifts(versions)) {
      // The log may have changed, another tab may have seen a newer sheet, or a correction may have moved a shift.
      await advance(log, "LogService/GetCheckpoint").catch(() => {});
      const sheets = [0, -1, 1].map((months) => {
        const request = { courierId: viewerId(), month: monthAfter(month, months) };
        return ask("PayService/GetTimesheet", request, AbortSignal.timeout(CALL_MS));
      });
      [versions, ...neighbours] = (await Promise.all(sheets)).map(versionsOf);
    }
    lost.shifts = await lacksShifts(versions, ...neighbours);
    if (!lost.shifts) await write(SHIFTS, path(), versions);
  };
  await withLog(check).catch(() => {}); // the browser may forbid storage
}

// --- warnings

/** Let the browser save a receipt, or a list of checkpoints and receipts. */
export const saveProof = (name, proof) =>
  saveFile(`${name}-${localDate(now())}.json`, "application/json", [JSON.stringify(proof, null, 1)]);

/** Save a checkpoint, with the receipts from the time after so many alarms. */
async function saveEvidence(checkpoint, alarms) {
  const receipts = await Promise.all((await receiptsAfter(alarms)).map((path) => read(RECEIPTS, path)));
  saveProof("evidence", [checkpoint, ...receipts]);
}

/** @param {api.LogRewind} rewind */
function explanationOf({ restored, time }) {
  const values = { time: exactTime(epoch(time)) };
  return restored
    ? gettext("The server says that a backup was restored on {time}. This device cannot check that.", values)
    : gettext("The server says that its database lost records on {time}. This device cannot check that.", values);
}

function warningsOf({ newest, alarms, refused }) {
  const save = newest && (() => saveEvidence(newest, alarms.length));
  const isRefused = refused?.count >= REFUSALS && refused.last - refused.first > REFUSAL_S;
  const changes = alarms.map((alarm, place) => ({
    title: gettext("Past records have been changed"),
    text: gettext("On {time}, the server's records no longer matched those that this device saw before.", {
      time: exactTime(alarm.time),
    }),
    more: alarm.conflict.rewind && explanationOf(alarm.conflict.rewind),
    isSaved: alarm.isSaved,
    save: async () => {
      await saveEvidence(alarm, place);
      await withLog((log) => Object.assign(log.alarms[place], { isSaved: true }));
    },
  }));
  return [
    ...changes,
    (lost.lines || checked.agrees === false) && {
      title: gettext("Your pay does not match its receipt"),
      text: gettext("The server shows other pay lines than those that it has signed."),
      save,
    },
    lost.shifts && {
      title: gettext("Your timesheet has lost a shift"),
      text: gettext("This device has seen a shift or a correction that the server no longer shows."),
      save,
    },
    isRefused && {
      title: gettext("The records cannot be checked"),
      text: gettext("The server has given no valid proof since {time}.", { time: exactTime(refused.first) }),
      save,
    },
  ].filter(Boolean);
}

const card = ({ title, text, more, save }) =>
  el(
    "div",
    { class: "notice bad stack" },
    el("h2", {}, title),
    el("p", {}, text, " ", more),
    save && el("p", {}, gettext("Save the evidence, and show it to a representative or an authority.")),
    save && el("div", { class: "buttons" }, button(gettext("Save the evidence"), save, { icon: "download" })),
  );

/** With the attribute `data-until-saved`, the element leaves out a change once the courier has saved its evidence. */
function draw(log) {
  const list = $("log-warnings");
  const warnings = warningsOf(log).filter(({ isSaved }) => !(isSaved && "untilSaved" in list.dataset));
  showItems(list, warnings, (warning) => String(warnings.indexOf(warning)), card);
  list.hidden = !warnings.length;
}
