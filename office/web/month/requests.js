// Requests for reading, exporting and settling a month.

import { ask } from "/assets/shared/calls.js";
import { saveFile } from "/assets/shared/elements.js";
import { monthName } from "/assets/shared/formats.js";
import { gettext, language } from "/assets/shared/language.js";
import { viewerId } from "/assets/shared/session.js";
import { write } from "/assets/shared/writes.js";

const PAGE_SIZE = 500;

/**
 * Fetch every page of a paginated method, and return the responses.
 * @template {api.Method} M
 * @param {M} method
 * @param {api.Request<M>} request
 * @returns {Promise<api.Response<M>[]>}
 */
export async function pagesOf(method, request) {
  /** @type {(api.Response<M> & { nextPageToken?: string })[]} */
  const pages = [];
  do pages.push(await ask(method, { ...request, pageToken: pages.at(-1)?.nextPageToken }));
  while (pages.at(-1).nextPageToken);
  return pages;
}

/**
 * Fetch every page of a list. Return the first response, with the items from all pages merged into its `name` field.
 * @template {api.Method} M
 * @param {M} method
 * @param {api.Request<M>} request
 * @param {keyof api.Response<M>} name
 * @returns {Promise<api.Response<M>>}
 */
export async function wholeList(method, request, name) {
  const pages = await pagesOf(method, { ...request, pageSize: PAGE_SIZE });
  return { ...pages[0], [name]: pages.flatMap((page) => page[name] ?? []) };
}

/** Download a month as a CSV file, in the format that spreadsheets expect for the page's language. */
export async function download(month, byJob, personId = "") {
  const pages = await pagesOf("PayService/ExportMonth", { month, personId, byJob, decimalComma: language !== "en" });
  saveFile(
    `${[month, personId, byJob ? "jobs" : "summary"].filter(Boolean).join("-")}.csv`,
    "text/csv",
    pages.map((page) => page.csv ?? ""),
  );
}

/**
 * Settle periods for the amounts that the page shows. If `partMinorUnits` is set, settle only that much of each.
 * @param {string} month
 * @param {api.Period[]} openPeriods
 * @param {{ partMinorUnits?: string, reference?: string, release?: boolean, net?: boolean }} options
 */
export async function settle(month, openPeriods, { partMinorUnits, reference, release, net } = {}, form = null) {
  const periods = openPeriods.map(({ personId, account, amounts, lastSequence }) => ({
    personId,
    account,
    openMinorUnits: amounts.open,
    lastSequence,
    partMinorUnits,
  }));
  for (let start = 0; start < periods.length; start += PAGE_SIZE) {
    /** @type {Partial<api.SettleMonthRequest>} */
    const request = {
      operatorId: viewerId(),
      reason: monthName(month),
      month,
      reference,
      release,
      net,
      periods: periods.slice(start, start + PAGE_SIZE),
    };
    await write("OperationsService/SettleMonth", request, form).catch((problem) => {
      throw problem.code === "failed_precondition"
        ? new Error(
            gettext(
              "One of the amounts has just changed, so it wasn’t settled. Check the updated amounts and try again.",
            ),
          )
        : problem;
    });
  }
}
