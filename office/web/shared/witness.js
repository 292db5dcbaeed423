// Stores the latest log checkpoint and the courier's receipts on the device, and warns if the log has been altered.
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
// The maximum number of events for which the server issues a receipt.
const RECEIPT_EVENTS = 2000;
const CALL_MS = 20_000;
const SEALING_PAUSE_MS = 10_000;
// Warn if the server returns statements but no proofs for this long, which is ample time to hash its log.
const REFUSAL_S = 86_400;
// Fewer consecutive failures could be coincidence, such as the last request of one shift and the first of the next.
const REFUSALS = 4;
// On localhost, each demo run creates a new market at the same URL.
const IS_LOCAL = ["localhost", "127.0.0.1"].includes(location.hostname);
const now = () => Date.now() / 1000;

// --- device storage. Unlike localStorage, the Cache API has enough space, and all tabs see each write immediately.

const marketId = () => marketInAddress() || [...markets][0];
const pathOf = (...parts) => `/kept/${[marketId(), ...parts].map(encodeURIComponent).join("/")}/`;
const read = async (cacheName, path) => (await caches.match(path, { cacheName }))?.json();
const write = async (cacheName, path, value) =>
  (await caches.open(cacheName)).put(path, new Response(JSON.stringify(value)));

/**
 * Run ``work(log)`` under a cross-tab lock, then show the log's warnings and save it. `log.newest` is the latest
 * checkpoint. `log.alarms` lists the checkpoints that a later one did not extend, with the later one as `conflict`.
 */
const withLog = (work) =>
  navigator.locks.request(pathOf(), async () => {
    const log = (await read(LOGS, pathOf())) ?? { alarms: [] };
    await work(log);
    draw(log);
    await write(LOGS, pathOf(), log);
  });

/** Return the cache keys of the viewer's receipts stored while the alarm count was ``alarms``, oldest first. */
async function receiptsAfter(alarms) {
  const keys = await (await caches.open(RECEIPTS)).keys();
  return keys.filter(({ url }) => url.includes(pathOf(viewerId(), alarms)));
}

// --- checks

/**
 * Call a method that returns a checkpoint, and store it as the newest even if it raises an alarm, so checks continue.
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
    // A rewind that the device has already seen cannot explain a new conflict.
    const rewind = rewinds[0]?.time === log.rewindTime ? undefined : rewinds[0];
    log.alarms.push({ ...log.newest, time: now(), conflict: { ...newest, consistency, rewind } });
  }
  log.newest = newest;
  log.rewindTime = response.rewinds?.[0]?.time ?? log.rewindTime;
  return response;
}

/**
 * Resolve to whether a receipt proves a statement's times, jobs and amounts. The receipt may also contain later lines.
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
 * Return whether a statement is missing any line that a receipt contains for the same period.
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
 * Resolve to whether a statement omits or alters a line from any stored receipt whose period overlaps it.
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
  // The receipt may be newer than the statement, so fetch the statement again.
  const request = { workerId: viewerId(), startTime, endTime };
  const again = await ask("PayService/GetStatement", request, AbortSignal.timeout(CALL_MS)).catch(() => statement);
  return lacksLines(again, receipts);
}

// Whether the latest statement or timesheet is missing something that is stored on the device.
const lost = { lines: false, shifts: false };
// The last statement checked against a receipt: its `content`, the `receipt`, and whether the receipt `agrees` with it.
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
 * Verify the log and a newly received statement, showing any warnings in the `log-warnings` element. Resolves to the
 * receipt if it proves the statement, and otherwise to null.
 */
export async function witness(statement) {
  if (!isSecureContext || !marketId()) return null;
  let receipt = null;
  latest = statement;
  const check = async (log) => {
    draw(log);
    if (statement !== latest) return;
    // A new checkpoint may raise an alarm that retires the stored receipts. If the request fails, they still apply.
    const checkpoint = advance(log, "LogService/GetCheckpoint");
    await Promise.allSettled([checkpoint]);
    lost.lines = await hasLostLines(log, statement);
    try {
      await checkpoint;
      await checkReceipt(log, statement);
      receipt = checked.agrees && !lost.lines ? checked.receipt : null;
      log.refused = null;
    } catch (problem) {
      // Network errors count too: the server has just sent a statement, and could be dropping only these requests.
      log.refused = { first: log.refused?.first ?? now(), last: now(), count: (log.refused?.count ?? 0) + 1 };
      if (JSON.stringify(problem.details)?.includes("LOG_BEING_SEALED"))
        setTimeout(() => statement === latest && witness(statement), SEALING_PAUSE_MS);
    }
  };
  await withLog(check).catch(() => {}); // the browser may block storage access
  return receipt;
}

/** @param {api.GetTimesheetResponse} sheet */
const versionsOf = ({ rows = [] }) => Object.fromEntries(rows.map((row) => [row.shift.shiftId, Number(row.sequence)]));

/**
 * Warn if a month's timesheet is missing a shift or a shift correction that this device has already seen in it.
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
  await withLog(check).catch(() => {}); // the browser may block storage access
}

// --- warnings

/** Download a receipt, or a list of checkpoints and receipts, as a JSON file. */
export const saveProof = (name, proof) =>
  saveFile(`${name}-${localDate(now())}.json`, "application/json", [JSON.stringify(proof, null, 1)]);

/** Download a checkpoint together with the receipts that were stored when the alarm count was ``alarms``. */
async function saveEvidence(checkpoint, alarms) {
  const receipts = await Promise.all((await receiptsAfter(alarms)).map((path) => read(RECEIPTS, path)));
  saveProof("evidence", [checkpoint, ...receipts]);
}

/** @param {api.LogRewind} rewind */
function explanationOf({ restored, time }) {
  const values = { time: exactTime(epoch(time)) };
  return restored
    ? gettext("The server says it was restored from a backup ({time}). This device can’t verify that.", values)
    : gettext("The server says some records were lost ({time}). This device can’t verify that.", values);
}

function warningsOf({ newest, alarms, refused }) {
  const save = newest && (() => saveEvidence(newest, alarms.length));
  const isRefused = refused?.count >= REFUSALS && refused.last - refused.first > REFUSAL_S;
  const changes = alarms.map((alarm, place) => ({
    title: gettext("Past records have been changed"),
    text: gettext("The server’s records didn’t match what this device had saved earlier (checked {time}).", {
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
      title: gettext("Your pay doesn’t match your receipt"),
      text: gettext("The pay shown now is different from the amounts on your signed receipt."),
      save,
    },
    lost.shifts && {
      title: gettext("A shift is missing from your timesheet"),
      text: gettext("A shift or correction that appeared on this device earlier is now missing from the server."),
      save,
    },
    isRefused && {
      title: gettext("Records can’t be verified"),
      text: gettext("This device hasn’t been able to verify the server’s records since {time}.", {
        time: exactTime(refused.first),
      }),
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
    save && el("p", {}, gettext("Save the evidence and show it to a worker representative or the authorities.")),
    save && el("div", { class: "buttons" }, button(gettext("Save the evidence"), save, { icon: "download" })),
  );

/** Render the warnings. If the list has `data-until-saved`, an alarm is hidden once its evidence has been saved. */
function draw(log) {
  const list = $("log-warnings");
  const warnings = warningsOf(log).filter(({ isSaved }) => !(isSaved && "untilSaved" in list.dataset));
  showItems(list, warnings, (warning) => String(warnings.indexOf(warning)), card);
  list.hidden = !warnings.length;
}
