// The panels about couriers, clients, accounts and zones.

import { LIMITS } from "/assets/desk/action_fields.js";
import { actionButtons, WITHOUT_COURIER } from "/assets/desk/actions.js";
import { linkTo } from "/assets/desk/address.js";
import { board, courierState, learnNames, nameOf, numberOf } from "/assets/desk/board.js";
import { stopItems, stopList } from "/assets/desk/courier_list.js";
import { jobRows, needNotice, pendingFacts } from "/assets/desk/job_panel.js";
import { historyPart, part, phoneLink, showChanges } from "/assets/desk/panel.js";
import { personButtons } from "/assets/desk/people.js";
import { openTariff } from "/assets/month/tariff.js";
import { openOrderForm } from "/assets/orders/form.js";
import { ask } from "/assets/shared/calls.js";
import { openCapacity } from "/assets/shared/capacity.js";
import { button, el, factList, table } from "/assets/shared/elements.js";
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

const PAGE = 12;

const actions = (about, ...more) => el("div", { class: "buttons", id: "actions" }, ...actionButtons(about), ...more);
const listJobs = async (filter) => (await ask("OperationsService/ListJobs", { filter, pageSize: PAGE })).jobs ?? [];

async function loadProfile(personId) {
  const { profile } = await ask("PeopleService/GetProfile", { personId });
  learnNames([profile]);
  return profile;
}

/** Who owes what: "owes $6.00", "is owed $6.00" or "settled". */
function balanceText({ balance }) {
  const owed = minorUnits(balance?.minorUnits);
  const amount = money(owed > 0 ? owed : -owed, currencyOf(balance));
  if (owed > 0) return gettext("is owed {amount}", { amount });
  if (owed < 0) return gettext("owes {amount}", { amount });
  return gettext("settled");
}

/** A link to a person's account, if it is open. */
async function accountFact(personId) {
  const { account } = await ask("PayService/GetAccount", { personId, startTime: timestamp(market.time) });
  return [gettext("account"), account.balance?.minorUnits && linkTo("account", personId, balanceText(account))];
}

const documentText = ({ kind, expireTime }) =>
  `${kind.replaceAll("_", " ")}${expireTime ? ` (${localDate(epoch(expireTime))})` : ""}`;

function courierFacts({
  courier,
  livePosition: seen,
  offer,
  admission,
  jobs = [],
  reservedJobs = [],
  reservationOffers = [],
}) {
  return [
    [gettext("vehicle"), courier.profile && vehicleName(courier.profile.vehicleType)],
    [gettext("online since"), seen && shortTime(courier.onlineTime)],
    [gettext("last position"), seen && gettext("{duration} ago", { duration: span(seconds(seen.age)) })],
    [gettext("phone silent since"), shortTime(courier.silentSince)],
    [gettext("jobs completed"), courier.jobsCompleted && number(courier.jobsCompleted)],
    [gettext("open offer"), offer && moneyOf(offer.pay)],
    [gettext("stated speed"), courier.profile?.speedMps && `${number(courier.profile.speedMps)} m/s`],
    ...[...jobs, ...reservedJobs].flatMap((job) => pendingFacts(job, numberOf(job))),
    [gettext("offers to reserve"), reservationOffers.length && number(reservationOffers.length)],
    [gettext("admitted"), shortTime(admission?.admitTime)],
    [gettext("documents"), admission?.documents?.map(documentText).join(", ")],
  ];
}

export async function courierPanel(courierId) {
  const [found, profile, account, recentJobs, past] = await Promise.all([
    ask("CourierService/GetCourier", { courierId }),
    loadProfile(courierId),
    accountFact(courierId),
    listJobs({ courierId }),
    historyPart({ courierId }),
  ]);
  const { courier, admission, admissionFaults = [], jobs = [] } = found;
  const title = nameOf(courierId);
  // The board's jobs have the newest ETAs.
  const stops = stopItems(courier.plan, new Map(jobs.map((job) => [job.jobId, board.jobs.get(job.jobId) ?? job])));
  return {
    title,
    label: courierState(found),
    view: { found },
    parts: [
      needNotice(courierId),
      admissionFaults.length > 0 &&
        el("p", { class: "notice warn" }, gettext("This courier cannot go online:"), " ", admissionFaults.join(" ")),
      stops.length > 0 && stopList(stops),
      factList([
        [gettext("phone"), phoneLink(profile.phone)],
        ...courierFacts(found),
        account,
        [gettext("id"), profile.displayName && courierId],
      ]),
      actions(
        { title, courier, admission, recentJobs },
        button(gettext("Capacity"), () => openCapacity(courierId, courier.profile?.vehicleType), { class: "small" }),
        ...personButtons(profile, "courier", showChanges),
      ),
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
      actions({ title, couriers }),
      el("ul", { class: "rows" }, ...couriers.map((id) => el("li", {}, linkTo("courier", id, nameOf(id))))),
    ],
  };
}

export async function clientPanel(clientId) {
  const [profile, jobs, { status }, account] = await Promise.all([
    loadProfile(clientId),
    listJobs({ clientId }),
    ask("OperationsService/GetClientLimits", { clientId }),
    accountFact(clientId),
  ]);
  const own = Object.entries(status.ownLimits ?? {})
    .map(([name, value]) => `${LIMITS[name]}: ${number(value)}`)
    .join(", ");
  const title = nameOf(clientId);
  const open = gettext("{count} of at most {limit}", {
    count: number(status.openJobCount ?? 0),
    limit: number(status.limits.openJobs),
  });
  const more = [
    button(gettext("New order"), () => openOrderForm({ clientId, onPlaced: showChanges }), { class: "small" }),
    button(gettext("Own prices"), () => openTariff(clientId), { class: "small" }),
  ];
  return {
    title,
    label: [gettext("client"), ""],
    parts: [
      factList([
        [gettext("phone"), phoneLink(profile.phone)],
        [gettext("usual pickup"), placeName(profile.place)],
        account,
        [LIMITS.openJobs, open],
        [gettext("own limits"), own],
        [gettext("id"), profile.displayName && clientId],
      ]),
      actions({ title, client: clientId, status }, ...more, ...personButtons(profile, "client", showChanges)),
      jobs.length > 0 && part(gettext("Jobs"), jobRows(jobs)),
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
    .map(({ kind, time, minorUnits: amount, rule }) => [
      shortTime(time),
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
            "This person has asked for erasure, which follows when the account is settled. The legal deadline is {time}.",
            { time: when(erasure.dueTime) },
          ),
        ),
      factList([
        [gettext("balance"), balanceText(account)],
        [gettext("open since"), shortTime(account.openTime)],
      ]),
      actions({ title, account }),
      rows.length > 0 &&
        table(
          gettext("Latest changes of the balance"),
          [gettext("time"), gettext("line"), [gettext("amount"), "number"]],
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
  const pause = pauses.find((one) => one.zone === zone);
  const intake = pause ? gettext("refused until {time}", { time: when(pause.untilTime) }) : gettext("accepted");
  return {
    title: zone,
    label: [gettext("zone"), ""],
    parts: [
      factList([
        [gettext("new jobs"), intake],
        [gettext("Reason"), pause?.reason],
      ]),
      actions({ title: zone, zone, pause, waiting: jobs.length }),
      jobs.length > 0 && part(gettext("Waiting"), jobRows(jobs)),
    ],
  };
}
