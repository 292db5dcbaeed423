// The panels for couriers, clients, accounts and zones.

import { LIMITS } from "/assets/desk/action_fields.js";
import { panelActions, seriesPinParts, WITHOUT_COURIER } from "/assets/desk/actions.js";
import { linkTo } from "/assets/desk/address.js";
import { board, courierState, learnNames, nameOf, numberOf } from "/assets/desk/board.js";
import { showChanges } from "/assets/desk/changes.js";
import { stopItems, stopList } from "/assets/desk/courier_list.js";
import { changeFact, jobRows, needNotice } from "/assets/desk/job_panel.js";
import { historyPart, part } from "/assets/desk/panel_parts.js";
import { personButtons } from "/assets/desk/people.js";
import { searchFor } from "/assets/desk/search.js";
import { openTariff } from "/assets/month/tariff.js";
import { openTimesheet } from "/assets/month/wages.js";
import { openOrderForm } from "/assets/orders/form.js";
import { seriesButton } from "/assets/orders/series.js";
import { ACCOUNTS } from "/assets/shared/accounts.js";
import { ask } from "/assets/shared/calls.js";
import { openCapacity } from "/assets/shared/capacity.js";
import { button, el, factList, phoneLink, table } from "/assets/shared/elements.js";
import {
  epoch,
  localDate,
  number,
  placeName,
  plainName,
  seconds,
  shortTime,
  span,
  timestamp,
  vehicleName,
  when,
  words,
} from "/assets/shared/formats.js";
import { gettext, ngettext } from "/assets/shared/language.js";
import { currencyOf, market, minorUnits, money, moneyOf } from "/assets/shared/money.js";
import { describeVehicle } from "/assets/shared/ride.js";
import { openVehicle } from "/assets/shared/vehicle.js";

const PAGE = 12;

/** @param {api.JobFilter} filter */
const listJobs = async (filter) => (await ask("OperationsService/ListJobs", { filter, pageSize: PAGE })).jobs ?? [];

/** Show a person's ID in a collapsed row, because it is only needed for CLI commands. */
const idFact = (personId) => [
  gettext("id"),
  el("details", {}, el("summary", {}, gettext("for the command line")), personId),
];

async function loadProfile(personId) {
  const { profile } = await ask("PeopleService/GetProfile", { personId });
  learnNames([profile]);
  return profile;
}

/**
 * Describe a balance as "owes $6.00" or "is owed $6.00".
 * @param {api.AccountBalance} balance
 */
function balanceText({ balance }) {
  const owed = minorUnits(balance?.minorUnits);
  const amount = money(owed > 0 ? owed : -owed, currencyOf(balance));
  return owed > 0 ? gettext("is owed {amount}", { amount }) : gettext("owes {amount}", { amount });
}

const loadBalance = async (personId) =>
  (await ask("PayService/GetAccount", { personId, startTime: timestamp(market.time) })).account;

/**
 * Return a row with a link for each of a person's open accounts.
 * @param {api.PersonBalance} balance
 */
const accountFacts = ({ personId, accounts = [] }) =>
  accounts.map((balance) => [ACCOUNTS[balance.account], linkTo("account", personId, balanceText(balance))]);

/** @param {api.CourierDocument} document */
const documentText = ({ kind, expireTime }) =>
  `${kind.replaceAll("_", " ")}${expireTime ? ` (${localDate(epoch(expireTime))})` : ""}`;

/** @param {api.GetCourierResponse} response */
function courierFacts({
  courier,
  livePosition: seen,
  offer,
  admission,
  jobs = [],
  reservedJobs = [],
  reservationOffers = [],
}) {
  const unconfirmed = reservedJobs.filter(({ reservation }) => reservation.state !== "RESERVATION_STATE_CONFIRMED");
  return [
    [gettext("vehicle"), courier.profile && vehicleName(courier.profile.vehicleType)],
    [gettext("online since"), seen && shortTime(courier.onlineTime)],
    [gettext("last location"), seen && gettext("{duration} ago", { duration: span(seconds(seen.age)) })],
    [gettext("no contact since"), shortTime(courier.silentSince)],
    [gettext("jobs completed"), courier.jobsCompleted && number(courier.jobsCompleted)],
    [gettext("open offer"), offer && (offer.assigned ? gettext("not confirmed") : moneyOf(offer.pay))],
    [gettext("stated speed"), courier.profile?.speedMps && `${number(courier.profile.speedMps)} m/s`],
    ...[...jobs, ...reservedJobs].map((job) => changeFact(job, numberOf(job))),
    [gettext("not confirmed"), unconfirmed.map(numberOf).join(" ")],
    [gettext("reservation offers"), reservationOffers.length && number(reservationOffers.length)],
    [gettext("approved"), shortTime(admission?.admitTime)],
    [gettext("documents"), admission?.documents?.map(documentText).join(", ")],
  ];
}

/**
 * @param {string} title
 * @param {api.GetRunResponse} run
 */
function runPart(title, { stops, jobs = [], warnings = [] }) {
  // Prefer the board's copy of each job, which has the latest ETAs.
  const items = stopItems(stops, new Map(jobs.map((job) => [job.jobId, board.jobs.get(job.jobId) ?? job])));
  const planned = jobs.filter((job) => !job.assignTime && !job.reservation?.agreeTime).map(numberOf);
  return (
    items.length > 0 &&
    part(
      title,
      warnings.length > 0 && el("ul", { class: "effects notice warn" }, ...warnings.map((text) => el("li", {}, text))),
      stopList(items),
      planned.length > 0 &&
        el("p", { class: "quiet" }, gettext("Planned, but may still change: {jobs}", { jobs: planned.join(" ") })),
    )
  );
}

export async function courierPanel(courierId) {
  const [work, today, tomorrow, profile, balance, recentJobs, past] = await Promise.all([
    ask("CourierService/GetCourier", { courierId }),
    ask("CourierService/GetRun", { courierId }),
    ask("CourierService/GetRun", { courierId, daysAhead: 1 }),
    loadProfile(courierId),
    loadBalance(courierId),
    listJobs({ courierId }),
    historyPart({ courierId }),
  ]);
  const { courier, admission, admissionFaults = [] } = work;
  const title = nameOf(courierId);
  const wage = courier.state === "COURIER_STATE_OFFLINE" ? profile.hourlyWage : courier.hourlyWage;
  const { needsCheck, startTime } = courier.timekeeping?.lastShift ?? {};
  const month = needsCheck ? localDate(epoch(startTime)).slice(0, 7) : "";
  const extras = [
    button(gettext("Capacity"), () => openCapacity(courierId, courier.profile?.vehicleType), { class: "small" }),
    market.hasRides &&
      button(gettext("Describe the vehicle"), () => openVehicle(courierId, false, showChanges), { class: "small" }),
    (Number(wage) > 0 || courier.hourlyWage) &&
      button(gettext("Timesheet"), () => openTimesheet({ personId: courierId, displayName: title }, month), {
        class: "small",
      }),
    ...personButtons(profile, "courier", showChanges),
  ];
  return {
    title,
    label: courierState(work),
    view: { work, runs: [today, tomorrow] },
    parts: [
      needNotice(courierId),
      admissionFaults.length > 0 &&
        el("p", { class: "notice warn" }, gettext("This courier can’t go online:"), " ", admissionFaults.join(" ")),
      panelActions({ title, courier, admission, balance, recentJobs, reservedJobs: work.reservedJobs }, { extras }),
      runPart(gettext("Run today"), today),
      runPart(gettext("Run tomorrow"), tomorrow),
      factList([
        [gettext("phone"), phoneLink(profile.phone)],
        [gettext("What riders see"), describeVehicle(profile.vehicle)],
        [gettext("hourly wage"), Number(wage) > 0 && money(wage, market.currency)],
        ...courierFacts(work),
        ...accountFacts(balance),
        idFact(courierId),
      ]),
      past,
    ],
  };
}

export async function couriersPanel(ids) {
  const couriers = ids.split(",");
  const title = ngettext("{count} courier", "{count} couriers", couriers.length);
  return {
    title,
    parts: [
      panelActions({ title, couriers }),
      el("ul", { class: "rows" }, ...couriers.map((id) => el("li", {}, linkTo("courier", id, nameOf(id))))),
    ],
  };
}

export async function clientPanel(clientId) {
  const [profile, jobs, { status }, balance] = await Promise.all([
    loadProfile(clientId),
    listJobs({ clientId }),
    ask("OperationsService/GetClientLimits", { clientId }),
    loadBalance(clientId),
  ]);
  const own = Object.entries(status.ownLimits ?? {})
    .map(([name, value]) => `${LIMITS[name]}: ${number(value)}`)
    .join(", ");
  const title = nameOf(clientId);
  const open = gettext("{count} (limit {limit})", {
    count: number(status.openJobCount ?? 0),
    limit: number(status.limits.openJobs),
  });
  const primary = [
    button(gettext("New order"), () => openOrderForm({ clientId, onPlaced: showChanges }), { class: "small" }),
    seriesButton(clientId, showChanges, seriesPinParts, { class: "small" }),
    button(gettext("Custom prices"), () => openTariff(clientId), { class: "small" }),
  ];
  const more = button(gettext("Show more"), () => searchFor(profile.displayName || clientId), { class: "small" });
  return {
    title,
    label: [gettext("client"), ""],
    parts: [
      factList([
        [gettext("phone"), phoneLink(profile.phone)],
        [gettext("usual pickup"), placeName(profile.place)],
        ...accountFacts(balance),
        [LIMITS.openJobs, open],
        [gettext("custom limits"), own],
        idFact(clientId),
      ]),
      panelActions(
        { title, client: clientId, status },
        { primary, extras: personButtons(profile, "client", showChanges) },
      ),
      jobs.length > 0 && part(gettext("Jobs"), jobRows(jobs), jobs.length === PAGE && more),
    ],
  };
}

export async function accountPanel(personId) {
  const [{ account, transfers = [] }] = await Promise.all([
    ask("PayService/GetAccount", { personId }),
    loadProfile(personId),
  ]);
  const erasure = account.postponedErasure;
  const rows = transfers
    .slice(-PAGE)
    .toReversed()
    .map(({ kind, time, minorUnits: amount, rule, account: name }) => [
      shortTime(time),
      ACCOUNTS[name],
      [words(plainName(kind, "PRICE_LINE_KIND_")), rule].filter(Boolean).join(", "),
      [money(amount, market.currency), "number"],
    ]);
  const title = nameOf(personId);
  return {
    title,
    label: [gettext("account"), ""],
    parts: [
      erasure &&
        el(
          "p",
          { class: "notice warn" },
          gettext(
            "This person asked for their data to be erased. It will be erased once their account is settled. The legal deadline is {time}.",
            { time: when(erasure.dueTime) },
          ),
        ),
      factList(
        account.accounts?.map((balance) => [
          ACCOUNTS[balance.account],
          `${balanceText(balance)}, ${gettext("since {time}", { time: shortTime(balance.openTime) })}`,
        ]) ?? [[gettext("balance"), gettext("settled")]],
      ),
      panelActions({ title, account }),
      rows.length > 0 &&
        table(
          gettext("Recent transactions"),
          [gettext("time"), gettext("account"), gettext("item"), [gettext("amount"), "number"]],
          rows,
        ),
    ],
  };
}

export async function zonePanel(zone) {
  const [{ pauses = [] }, jobs] = await Promise.all([
    ask("OversightService/GetZones"),
    listJobs({ zone, states: WITHOUT_COURIER }),
  ]);
  const pause = pauses.find((candidate) => candidate.zone === zone);
  const intake = pause ? gettext("paused until {time}", { time: when(pause.untilTime) }) : gettext("accepted");
  return {
    title: zone,
    label: [gettext("zone"), ""],
    parts: [
      factList([
        [gettext("new jobs"), intake],
        [gettext("Reason"), pause?.reason],
      ]),
      panelActions({ title: zone, zone, pause, waiting: jobs.length }),
      jobs.length > 0 && part(gettext("Waiting"), jobRows(jobs)),
    ],
  };
}
