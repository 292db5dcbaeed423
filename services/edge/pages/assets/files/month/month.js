// The desk's tab "Month": what clients owe and what couriers are owed.
import { amountText, CLIENT, cellsOf, columnsOf, framed, headsOf, monthName, nameOf } from "/assets/month/amounts.js";
import { openPeriod } from "/assets/month/period.js";
import { download, settle, wholeList } from "/assets/month/requests.js";
import { loadMarket } from "/assets/shared/calls.js";
import {
  attempting,
  badge,
  button,
  el,
  errorLine,
  figures,
  icon,
  iconButton,
  openDialog,
  table,
  toast,
} from "/assets/shared/elements.js";
import { shortTime } from "/assets/shared/formats.js";
import { gettext, locale, ngettext, pgettext } from "/assets/shared/language.js";
import { minorUnits, moneyOf, sum } from "/assets/shared/money.js";

const ROLES = {
  ACCOUNT_CLIENT: gettext("Clients owe"),
  ACCOUNT_COURIER: gettext("Couriers are owed"),
  ACCOUNT_REVIEWER: gettext("Reviewers are owed"),
};
// A table begins with this many rows, so that a large market stays fast.
const FIRST_ROWS = 100;
const names = new Intl.Collator(locale, { numeric: true });
const isOpen = (period) => minorUnits(period.amounts.open) !== 0n;

// The month that the viewer has chosen; empty for the present one.
let chosen = "";

/** Fill an empty container with the month. */
export async function showMonth(container) {
  const error = errorLine();
  const heading = el("h2", { tabindex: "-1", "aria-live": "polite" });
  const state = el("span");
  const body = el("div", { class: "stack" });
  let shown = null;
  let policy = null;
  let latest = 0;
  const load = async () => {
    const mine = ++latest;
    const [found, rules] = await Promise.all([
      wholeList("PayService/GetMonth", { month: chosen }, "periods"),
      policy ?? loadMarket(),
    ]);
    if (mine !== latest) return;
    [shown, policy] = [found, rules];
    heading.textContent = monthName(shown.month);
    state.replaceChildren(shown.running ? badge(pgettext("month", "running"), "info") : "");
    later.disabled = Boolean(shown.running);
    all.disabled = !shown.periods.some(isOpen);
    for (const file of files) file.disabled = !shown.periods.length;
    body.replaceChildren(...contentOf(shown, policy, { settling, load }));
    const hasLostFocus = document.activeElement === document.body || document.activeElement.disabled;
    if (mine > 1 && hasLostFocus) heading.focus({ preventScroll: true });
  };
  const settling = (periods) =>
    attempting(error, async () => {
      try {
        await settle(shown.month, periods());
      } catch (problem) {
        error.scrollIntoView({ block: "center" });
        throw problem;
      } finally {
        await load();
      }
      toast(gettext("Marked as settled."));
    });
  const step = (months) =>
    attempting(error, () => {
      const [year, month] = shown.month.split("-").map(Number);
      chosen = new Date(Date.UTC(year, month - 1 + months)).toISOString().slice(0, 7);
      return load();
    });
  const later = iconButton("next", gettext("Next month"), step(1), { disabled: true });
  const askForAll = () => {
    const periods = shown.periods.filter(isOpen);
    const settleAll = settling(() => periods);
    const question = ngettext(
      "Is {count} amount paid? You cannot undo this.",
      "Are all {count} amounts paid? You cannot undo this.",
      periods.length,
    );
    const dialog = openDialog(
      monthName(shown.month),
      [
        el("p", {}, question),
        el(
          "div",
          { class: "buttons end" },
          button(
            gettext("Confirm"),
            () => {
              dialog.close();
              settleAll();
            },
            { class: "primary" },
          ),
        ),
      ],
      "narrow",
    );
  };
  const all = button(gettext("Mark all as settled"), askForAll, { class: "primary", icon: "check", disabled: true });
  const files = [
    [gettext("Summary (CSV)"), false],
    [gettext("Job by job (CSV)"), true],
  ].map(([text, byJob]) =>
    button(
      text,
      attempting(error, () => download(shown.month, byJob)),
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
  await attempting(error, load)();
}

function contentOf({ month, periods, totals = [] }, policy, actions) {
  const notice = policy.payments?.onAccount
    ? ""
    : el(
        "p",
        { class: "notice info" },
        gettext(
          "Fares and pay count as paid at once, so only cash is left to settle. To settle everything by month, set payments.on_account in the policy.",
        ),
      );
  if (!periods.length)
    return [
      notice,
      el(
        "div",
        { class: "card" },
        el(
          "div",
          { class: "empty" },
          icon("cash"),
          gettext("There are no amounts in this month. They appear when a job ends."),
        ),
      ),
    ];
  const of = (account) => totals.find((total) => total.account === account)?.amounts ?? {};
  const [clients, couriers] = [CLIENT, "ACCOUNT_COURIER"].map(of);
  // Above 0, the market gets the amount. Below 0, it pays.
  const list = el("dl", { class: "figures card" });
  const due = periods.map(({ account, amounts }) => minorUnits(amounts.open) * (account === CLIENT ? 1n : -1n));
  figures(
    list,
    [
      [gettext("Fares"), clients.work],
      [gettext("Tax included"), clients.tax],
      [gettext("Pay"), couriers.work],
      [gettext("Cash taken by couriers"), -sum([couriers.cashFares, couriers.cashOnDelivery].map(minorUnits))],
      [gettext("Left to collect"), sum(due.filter((amount) => amount > 0n))],
      [gettext("Left to pay out"), -sum(due.filter((amount) => amount < 0n))],
    ].map(([name, amount]) => [name, amountText(amount)]),
  );
  return [
    notice,
    list,
    ...totals.map((total) =>
      sectionOf(
        month,
        total,
        periods.filter((period) => period.account === total.account),
        actions,
      ),
    ),
  ];
}

/** Create the table of one role. ``limit``: the most rows to show. */
function sectionOf(month, total, periods, actions, limit = FIRST_ROWS) {
  periods.sort((one, other) => names.compare(nameOf(one), nameOf(other)));
  const columns = columnsOf(total.account, periods);
  const title = ROLES[total.account];
  const rows = periods.slice(0, limit).map((period, place) => {
    const follows = periods[place - 1]?.personId === period.personId;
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
    periods.length > limit &&
    button(gettext("Show all {count}", { count: periods.length }), () =>
      section.replaceWith(sectionOf(month, total, periods, actions, Infinity)),
    );
  const reversed =
    total.account === CLIENT
      ? gettext("An amount below 0 is owed to the client.")
      : gettext("An amount below 0 is owed to you, such as cash that a courier holds.");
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

function stateOf(period, { settling }) {
  if (period.settleTime) return badge(gettext("settled {time}", { time: shortTime(period.settleTime) }), "good");
  if (!isOpen(period)) return badge(gettext("nothing to settle"));
  return button(
    gettext("Mark as settled"),
    settling(() => [period]),
    { class: "small", "aria-description": nameOf(period) },
  );
}

/** Show the balances over all months, so that no earlier month is forgotten. */
async function openAccounts() {
  const [{ accounts }, { profiles }] = await Promise.all([
    wholeList("OperationsService/ListOpenAccounts", {}, "accounts"),
    wholeList("PeopleService/ListProfiles", {}, "profiles"),
  ]);
  const title = gettext("Open accounts");
  const known = new Map(profiles.map((profile) => [profile.personId, nameOf(profile)]));
  const rows = accounts.map(({ personId, balance, openTime, postponedErasure }) => {
    const amount = minorUnits(balance.minorUnits);
    const text = moneyOf({ ...balance, minorUnits: amount < 0n ? -amount : amount });
    const erasure =
      postponedErasure && badge(gettext("erasure due {time}", { time: shortTime(postponedErasure.dueTime) }), "warn");
    return [
      el("span", {}, known.get(personId) ?? personId, " ", erasure),
      shortTime(openTime),
      [amount < 0n ? text : "", "number"],
      [amount > 0n ? text : "", "number"],
    ];
  });
  const heads = [gettext("Person"), gettext("Open since"), [gettext("Owes"), "number"], [gettext("Is owed"), "number"]];
  openDialog(
    title,
    rows.length
      ? [
          el("p", { class: "quiet" }, gettext("What is left to settle of all months together.")),
          framed(table(title, heads, rows)),
        ]
      : el("p", { class: "empty" }, gettext("No account is open.")),
  );
}
