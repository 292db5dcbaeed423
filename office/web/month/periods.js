// One account's periods in a month, loaded as far as the page shows them.
import { nameOf } from "/assets/month/amounts.js";
import { ask } from "/assets/shared/calls.js";
import { locale } from "/assets/shared/language.js";

export const OPEN = "BALANCE_FILTER_OPEN";
const ZERO = "BALANCE_FILTER_ZERO";
// The number of rows that a table shows at first, and adds on request.
export const MORE_ROWS = 100;
const MAX_PAGE_SIZE = 500;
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
      this.loaded.push(...periods.sort((first, other) => names.compare(nameOf(first), nameOf(other))));
      this.#pageToken = nextPageToken;
      if (!nextPageToken) this.#balances.shift();
    }
    return this;
  }
}
