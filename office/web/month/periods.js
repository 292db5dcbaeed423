// One account's periods in a month, loaded as far as the page shows them.
import { nameOf } from "/assets/month/amounts.js";
import { ask } from "/assets/shared/calls.js";
import { locale } from "/assets/shared/language.js";

export const OPEN = "BALANCE_FILTER_OPEN";
const ZERO = "BALANCE_FILTER_ZERO";
// The number of rows that a table shows at first, and adds on request.
export const MORE_ROWS = 100;
const MAX_PAGE_SIZE = 500;
// The most people whose rows are fetched one by one to keep them in place.
const MAX_KEPT = 20;
const keyOf = ({ personId = "", settleSequence = "" }) => `${personId} ${settleSequence}`;
/** @param {api.Period} period */
const isZero = ({ amounts }) => Number(!amounts.open);
const names = new Intl.Collator(locale, { numeric: true });

/** The periods of one account, with the open balances first. */
export class Periods {
  /** @type {api.Period[]} */
  loaded = [];
  #request;
  /** @type {api.BalanceFilter[]} */
  #balances;
  #pageToken = "";

  /**
   * @param {string} month
   * @param {api.MonthTotal} total
   */
  constructor(month, total) {
    this.total = total;
    this.#request = { month, account: total.account };
    this.#balances = total.openPeriods ? [OPEN, ZERO] : [ZERO];
  }

  get hasMore() {
    return this.#balances.length > 0;
  }

  /** Load more periods, until there are ``count`` or no more. */
  async loadUntil(count) {
    while (this.hasMore && this.loaded.length < count) {
      const { periods = [], nextPageToken = "" } = await ask("PayService/GetMonth", {
        ...this.#request,
        balance: this.#balances[0],
        pageSize: Math.min(count - this.loaded.length, MAX_PAGE_SIZE),
        pageToken: this.#pageToken,
      });
      const known = new Set(this.loaded.map(keyOf));
      this.loaded.push(...periods.filter((period) => !known.has(keyOf(period))));
      this.#pageToken = nextPageToken;
      if (!nextPageToken) this.#balances.shift();
    }
    this.loaded.sort((first, other) => isZero(first) - isZero(other) || names.compare(nameOf(first), nameOf(other)));
    return this;
  }

  /**
   * Keep the people of an earlier list in their places, so that a row that was just settled does not make room for
   * another under the pointer.
   * @param {api.Period[]} earlier
   */
  async keepOrderOf(earlier) {
    const people = [...new Set(earlier.map(({ personId }) => personId))];
    const missing = people.filter((person) => !this.loaded.some(({ personId }) => personId === person));
    for (const personId of missing.length <= MAX_KEPT ? missing : []) {
      const { periods = [] } = await ask("PayService/GetMonth", { ...this.#request, personId });
      this.loaded.push(...periods);
    }
    const placeOf = ({ personId = "" }) => (people.includes(personId) ? people.indexOf(personId) : people.length);
    this.loaded.sort((first, other) => placeOf(first) - placeOf(other));
    return this;
  }
}

/**
 * Load the first periods of each account in a month, and at least as many as the lists in ``earlier`` have.
 * @param {api.GetMonthResponse} response
 * @param {Periods[]} earlier
 */
export async function loadPeriods({ month, totals = [] }, earlier) {
  const lists = [];
  for (const total of totals) {
    const shown = earlier.find((list) => list.total.account === total.account)?.loaded ?? [];
    const list = await new Periods(month, total).loadUntil(Math.max(shown.length, MORE_ROWS));
    lists.push(await list.keepOrderOf(shown));
  }
  return lists;
}
