// The desk's Billing tab: each person's fares, pay and cash.
import {
  amountText,
  CLIENT,
  cellsOf,
  columnsOf,
  framed,
  headsOf,
  isDebt,
  NETS_AGAINST,
  nameOf,
} from "/assets/month/amounts.js";
import { openPeriod } from "/assets/month/period.js";
import { loadPeriods, MORE_ROWS, OPEN } from "/assets/month/periods.js";
import { download, settle, wholeList } from "/assets/month/requests.js";
import { wagesSection } from "/assets/month/wages.js";
import { ACCOUNTS, COURIER_CASH } from "/assets/shared/accounts.js";
import { ask, loadMarket } from "/assets/shared/calls.js";
import {
  attempting,
  badge,
  button,
  choose,
  el,
  errorLine,
  factList,
  figures,
  icon,
  iconButton,
  openDialog,
  table,
  toast,
} from "/assets/shared/elements.js";
import { epoch, localDate, monthAfter, monthName, shortTime } from "/assets/shared/formats.js";
import { gettext, ngettext, pgettext } from "/assets/shared/language.js";
import { market, minorUnits, moneyOf, sum } from "/assets/shared/money.js";

const TITLES = {
  ACCOUNT_CLIENT: gettext("Clients owe"),
  ACCOUNT_COURIER: gettext("Couriers are owed"),
  ACCOUNT_REVIEWER: gettext("Reviewers are owed"),
  ACCOUNT_COURIER_CASH: gettext("Cash held by couriers"),
  ACCOUNT_CLIENT_CASH: gettext("Cash held for clients"),
};
/** @param {api.Period} period */
const isOpen = (period) => minorUnits(period.amounts.open) !== 0n;

/** Return the month in the URL, or an empty string for the current month. */
function chosenMonth() {
  const month = new URLSearchParams(location.search).get("month") ?? "";
  return /^2\d{3}-(0[1-9]|1[0-2])$/.test(month) ? month : "";
}

/** Keep the month in the URL, so that it survives a reload. */
function chooseMonth(month) {
  const address = new URL(location.href);
  address.searchParams.set("month", month);
  history.replaceState(null, "", address);
}

/** @param {api.GetMonthResponse} response */
const runningBadge = ({ running, month }) =>
  running && month <= localDate(market.time).slice(0, 7) ? badge(pgettext("month", "running"), "info") : "";

/** Render the Billing tab in an empty container. Resolves to a function that refreshes it. */
export async function showMonth(container) {
  const error = errorLine();
  const heading = el("h2", { tabindex: "-1", "aria-live": "polite" });
  const state = el("span");
  const body = el("div", { class: "stack" }, el("p", { class: "quiet" }, gettext("Loading…")));
  /** @type {api.GetMonthResponse} */
  let summary = null;
  /** @type {import("/assets/month/periods.js").Periods[]} */
  let lists = [];
  let policy = null;
  let latest = 0;
  const load = async (isRefresh = false) => {
    const mine = ++latest;
    const [response, rules] = await Promise.all([
      ask("PayService/GetMonth", { month: chosenMonth(), pageSize: 1 }),
      policy ?? loadMarket(),
    ]);
    const loaded = await loadPeriods(response, summary?.month === response.month ? lists : []);
    const shownOf = (month, periods) => JSON.stringify([month, periods.map((list) => list.loaded)]);
    if (mine !== latest || (isRefresh && shownOf(response, loaded) === shownOf(summary, lists))) return;
    [summary, policy, lists] = [response, rules, loaded];
    heading.textContent = monthName(summary.month);
    state.replaceChildren(runningBadge(summary));
    later.disabled = Boolean(summary.running);
    all.disabled = !lists.some(({ total }) => total.openPeriods);
    for (const file of files) file.disabled = !lists.length && !summary.wages;
    const open = () => lists.flatMap((list) => list.loaded).filter(isOpen);
    body.replaceChildren(...contentOf(summary, lists, policy, { settling, load: () => load(), open, error }));
    const hasLostFocus = document.activeElement === document.body || document.activeElement.hasAttribute("disabled");
    if (mine > 1 && hasLostFocus && !isRefresh) heading.focus({ preventScroll: true });
  };
  const settling = (periods, net = false) =>
    attempting(error, async () => {
      try {
        await settle(summary.month, periods(), { net });
      } catch (problem) {
        error.scrollIntoView({ block: "center" });
        throw problem;
      } finally {
        await load();
      }
      toast(net ? gettext("Amounts netted.") : gettext("Marked as settled."));
    });
  const step = (months) =>
    attempting(error, () => {
      chooseMonth(monthAfter(summary.month, months));
      return load();
    });
  const later = iconButton("next", gettext("Next month"), step(1), { disabled: true });
  const askForAll = async () => {
    // Settle the amounts that are shown, and fetch the others.
    const shown = lists.flatMap((list) => list.loaded).filter(isOpen);
    const keyOf = ({ account = "", personId = "" }) => `${account} ${personId}`;
    const shownKeys = new Set(shown.map(keyOf));
    const hasOthers = shown.length < lists.reduce((count, { total }) => count + (total.openPeriods ?? 0), 0);
    const { periods: others } = hasOthers
      ? await wholeList("PayService/GetMonth", { month: summary.month, balance: OPEN }, "periods")
      : { periods: [] };
    const periods = [...shown, ...others.filter((period) => !shownKeys.has(keyOf(period)))];
    const question = ngettext("Mark {count} balance as paid?", "Mark all {count} balances as paid?", periods.length);
    const amounts = [...Map.groupBy(periods, ({ account }) => account)].map(([account, group]) => [
      TITLES[account],
      amountText(sum(group.map((period) => minorUnits(period.amounts.open)))),
    ]);
    if (
      await choose(monthName(summary.month), [el("p", {}, question), factList(amounts)], {
        confirm: gettext("Confirm"),
      })
    )
      settling(() => periods)();
  };
  const all = button(gettext("Mark all as settled"), attempting(error, askForAll), {
    class: "primary",
    icon: "check",
    disabled: true,
  });
  const files = [
    [gettext("Summary (CSV)"), false],
    [gettext("Job by job (CSV)"), true],
  ].map(([text, byJob]) =>
    button(
      text,
      attempting(error, () => download(summary.month, byJob)),
      { icon: "download", disabled: true },
    ),
  );
  container.replaceChildren(
    el(
      "div",
      { class: "page stack month" },
      el(
        "div",
        { class: "title" },
        el("div", { class: "buttons" }, iconButton("back", gettext("Previous month"), step(-1)), heading, later, state),
        el(
          "div",
          { class: "buttons month-tools" },
          ...files,
          button(gettext("Open accounts"), attempting(error, openAccounts)),
          all,
        ),
      ),
      error,
      body,
    ),
  );
  await attempting(error, () => load())();
  if (!summary) body.replaceChildren();
  return () => load(true);
}

/**
 * @param {api.GetMonthResponse} response
 * @param {import("/assets/month/periods.js").Periods[]} lists
 * @param {api.Policy} policy
 */
function contentOf({ month, wages, totals = [] }, lists, policy, actions) {
  const notice = policy.payments?.onAccount
    ? ""
    : el(
        "p",
        { class: "notice info" },
        gettext(
          "Fares and earnings are treated as paid instantly, so you only need to settle cash. To settle everything monthly, set payments.on_account in the policy.",
        ),
      );
  const hourly = wagesSection({ month, wages }, actions.load);
  if (hourly && !lists.length) return [hourly];
  if (!lists.length)
    return [
      notice,
      el(
        "div",
        { class: "card" },
        el(
          "div",
          { class: "empty" },
          icon("cash"),
          gettext("Nothing to show for this month. Amounts appear when a job ends."),
          button(gettext("See what is still open from earlier months"), attempting(actions.error, openAccounts)),
        ),
      ),
    ];
  const of = (account) => totals.find((total) => total.account === account)?.amounts ?? {};
  const [clients, couriers, cash] = [CLIENT, "ACCOUNT_COURIER", COURIER_CASH].map(of);
  // In `due`, positive amounts are owed to the market and negative amounts are owed by it.
  const list = el("dl", { class: "figures card" });
  const due = totals.flatMap(({ account, amounts, positiveOpenMinorUnits }) => {
    const positive = minorUnits(positiveOpenMinorUnits);
    return [positive, minorUnits(amounts.open) - positive].map((amount) => (isDebt(account) ? amount : -amount));
  });
  figures(
    list,
    [
      [gettext("Fares"), clients.work],
      clients.refunds && [gettext("Refunds"), clients.refunds],
      [gettext("Tax included"), clients.tax],
      hourly && [gettext("Gross wages"), sum(wages.map(({ grossMinorUnits }) => minorUnits(grossMinorUnits)))],
      (couriers.work || !hourly) && [gettext("Pay"), couriers.work],
      [gettext("Cash collected by couriers"), cash.total],
      [gettext("Left to collect"), sum(due.filter((amount) => amount > 0n))],
      [gettext("Left to pay out"), -sum(due.filter((amount) => amount < 0n))],
    ]
      .filter(Boolean)
      .map(([name, amount]) => [name, amountText(amount)]),
  );
  return [notice, list, hourly, ...lists.map((periods) => sectionOf(month, periods, actions))];
}

/**
 * Create the table for one account.
 * @param {string} month
 * @param {import("/assets/month/periods.js").Periods} list
 */
function sectionOf(month, list, actions) {
  const { total, loaded: periods } = list;
  const columns = columnsOf(total.account, [total, ...periods]);
  const title = TITLES[total.account];
  const rows = periods.map((period, place) => {
    const follows = periods.some(
      (other, index) =>
        index !== place && other.personId === period.personId && epoch(other.startTime) <= epoch(period.startTime),
    );
    const since =
      follows && el("small", { class: "quiet" }, gettext("since {time}", { time: shortTime(period.startTime) }));
    const name = el(
      "div",
      { class: "month-name" },
      button(nameOf(period), () => openPeriod(month, period, actions.load), { class: "plain small" }),
      since,
    );
    return [
      name,
      [String(period.jobs ?? 0), "number part"],
      ...cellsOf(columns, period.amounts),
      [isOpen(period) ? amountText(period.amounts.open) : "", "number open"],
      [stateOf(period, actions), "number"],
    ];
  });
  const heads = [
    gettext("Name"),
    [gettext("Jobs"), "number part"],
    ...headsOf(columns),
    [gettext("To settle"), "number open"],
    [el("span", { class: "unseen" }, gettext("State")), "number"],
  ];
  const sums = [
    gettext("Total"),
    [String(total.jobs ?? 0), "number part"],
    ...cellsOf(columns, total.amounts),
    [amountText(total.amounts.open), "number open"],
    "",
  ];
  const more =
    list.hasMore &&
    button(
      gettext("Show more"),
      attempting(actions.error, async () => {
        const longer = sectionOf(month, await list.loadUntil(periods.length + MORE_ROWS), actions);
        section.replaceWith(longer);
        Object.assign(longer, { tabIndex: -1 }).focus({ preventScroll: true });
      }),
    );
  const reversed = isDebt(total.account)
    ? gettext("A negative amount means you owe them.")
    : gettext("A negative amount means they owe you.");
  const note = periods.some(({ amounts }) => minorUnits(amounts.open) < 0n) && el("p", { class: "quiet" }, reversed);
  const section = el(
    "section",
    { class: "card stack month-role" },
    el("div", { class: "title" }, el("h3", {}, title), note),
    framed(table(title, heads, [...rows, sums]), true),
    more,
  );
  return section;
}

/** @param {api.Period} period */
function closedBadge({ settleTime, amounts }) {
  const time = shortTime(settleTime);
  if (!minorUnits(amounts.writeOffs)) return badge(gettext("settled {time}", { time }), "good");
  if (minorUnits(amounts.payments) || minorUnits(amounts.netted))
    return badge(gettext("partly written off {time}", { time }), "warn");
  return badge(gettext("written off {time}", { time }), "warn");
}

/** @param {api.Period} period */
function stateOf(period, { settling, open }) {
  if (period.settleTime) return closedBadge(period);
  if (!isOpen(period)) return badge(gettext("nothing to settle"));
  const attributes = { class: "small", "aria-description": nameOf(period) };
  const other = open().find(
    ({ personId, account }) => account === NETS_AGAINST[period.account] && personId === period.personId,
  );
  const [cash, against] = [period, other].map((side) => minorUnits(side?.amounts.open));
  const net =
    cash > 0n &&
    against > 0n &&
    button(
      other.account === CLIENT ? gettext("Net against fares") : gettext("Net against pay"),
      settling(() => [cash < against ? period : other], true),
      attributes,
    );
  return el(
    "div",
    { class: "buttons end" },
    net,
    button(
      gettext("Mark as settled"),
      settling(() => [period]),
      attributes,
    ),
  );
}

/** Return the address of a person's account on the Desk tab. */
function accountAddress(personId) {
  const address = new URL(location.href);
  address.searchParams.delete("tab");
  address.searchParams.set("account", personId);
  return address.pathname + address.search;
}

/** Show the open balances across all months, so that earlier months aren't overlooked. */
async function openAccounts() {
  const [{ accounts }, { profiles }] = await Promise.all([
    wholeList("OperationsService/ListOpenAccounts", {}, "accounts"),
    wholeList("PeopleService/ListProfiles", {}, "profiles"),
  ]);
  const title = gettext("Open accounts");
  const known = new Map(profiles.map((profile) => [profile.personId, nameOf(profile)]));
  const rows = accounts.map(({ personId, account, balance, openTime, postponedErasure }) => {
    const amount = minorUnits(balance.minorUnits);
    const text = moneyOf({ ...balance, minorUnits: String(amount < 0n ? -amount : amount) });
    const erasure =
      postponedErasure && badge(gettext("erasure due {time}", { time: shortTime(postponedErasure.dueTime) }), "warn");
    const link = el("a", { href: accountAddress(personId) }, known.get(personId) ?? personId);
    return [
      el("span", {}, link, " ", erasure),
      ACCOUNTS[account],
      monthName(localDate(epoch(openTime)).slice(0, 7)),
      [amount < 0n ? text : "", "number"],
      [amount > 0n ? text : "", "number"],
    ];
  });
  const heads = [
    gettext("Person"),
    gettext("Account"),
    gettext("Open since"),
    [gettext("Owes"), "number"],
    [gettext("Is owed"), "number"],
  ];
  openDialog(
    title,
    rows.length
      ? [
          el(
            "p",
            { class: "quiet" },
            gettext(
              "Outstanding balances across all months. Select a name to record a payment or write off a balance.",
            ),
          ),
          framed(table(title, heads, rows)),
        ]
      : el("p", { class: "empty" }, gettext("No outstanding balances.")),
  );
}
