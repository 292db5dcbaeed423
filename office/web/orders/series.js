// The list of recurring orders, where a client or an operator can skip a day, edit a series or end it.

import { openSeriesForm } from "/assets/orders/form.js";
import { cancelledDates, dateName, ruleText } from "/assets/orders/repeat.js";
import { feeSentence } from "/assets/orders/words.js";
import { ask } from "/assets/shared/calls.js";
import { attempting, badge, button, choose, el, errorLine, openDialog, showItems } from "/assets/shared/elements.js";
import { epoch, moment, placeName, shortTime } from "/assets/shared/formats.js";
import { gettext } from "/assets/shared/language.js";
import { market } from "/assets/shared/money.js";
import { viewerId } from "/assets/shared/session.js";
import { bookedTimeOf, duePickupOf } from "/assets/shared/stops.js";
import { write } from "/assets/shared/writes.js";

const MISSED_SHOWN_S = 7 * 86_400;

/**
 * @template {api.Method} M
 * @param {M} method
 * @param {api.JobSeries} series
 * @param {api.Request<M>} [more]
 */
const call = (method, { clientId, seriesId }, more) => write(method, { clientId, seriesId, ...more });
/**
 * Return the date of a timestamp in the series' time zone. The Swedish locale gives YYYY-MM-DD, as the server expects.
 * @param {api.JobSeries} series
 */
const dateOf = ({ recurrence: { timeZone } }, time) => new Date(time).toLocaleDateString("sv", { timeZone });
/** @param {api.JobSeries} series */
const placedOf = ({ used = [] }) =>
  used.filter(({ outcome, pickupTime }) => outcome === "PICKUP_OUTCOME_PLACED" && epoch(pickupTime) > market.time);

/**
 * Cancel a job. An operator cancels on the client's behalf, and the client pays any cancellation fee.
 * @param {Pick<api.Job, "clientId" | "jobId">} job
 */
async function cancel({ clientId, jobId }) {
  if (clientId === viewerId()) return await call("JobService/CancelJob", { clientId }, { jobId });
  const { error } = await cancelAsOperator(jobId, false);
  if (error) throw new Error(error);
}

async function cancelAsOperator(jobId, preview) {
  const { results } = await write("OperationsService/Intervene", {
    operatorId: viewerId(),
    reason: gettext("Requested by the client"),
    kind: "INTERVENTION_KIND_CANCEL_JOB",
    fault: "FAULT_CLIENT",
    jobIds: [jobId],
    preview,
  });
  return results[0];
}

/** Create a paragraph that describes a placed job and the cost of cancelling it. */
async function describePlaced({ jobId }) {
  const response = await ask("JobService/GetJob", { jobId, withCancellationFee: true });
  const { job } = response;
  const time = shortTime(duePickupOf(job));
  const placed = gettext("Job #{number} is already booked for {time}.", { number: job.number, time });
  if (job.clientId === viewerId()) return el("p", {}, placed, " ", feeSentence(response));
  const { error, effects = [] } = await cancelAsOperator(jobId, true);
  return el("p", {}, placed, " ", error ?? gettext("If you cancel: {effects}", { effects: effects.join(" ") }));
}

/** Ask what to do about the placed ``pickups``, as `choose` does. */
const chooseFor = async (title, pickups, answers) =>
  choose(title, await Promise.all(pickups.map(describePlaced)), answers);

/** @param {api.JobSeries} series */
async function skip(series, date) {
  const placed = placedOf(series).filter((pickup) => pickup.date === date);
  const title = gettext("Skip {date}?", { date: dateName(date) });
  if (placed.length && !(await chooseFor(title, placed, { cancel: gettext("Cancel the job") }))) return;
  for (const { jobId } of placed) await cancel({ ...series, jobId });
  if (!placed.length || series.nextTimes?.some((time) => dateOf(series, time) === date))
    await call("JobService/SkipSeriesDate", series, { date });
}

/** @param {api.JobSeries} series */
function restore(series, date) {
  const { spec, recurrence } = series;
  const skippedDates = recurrence.skippedDates.filter((skipped) => skipped !== date);
  return call("JobService/ChangeSeries", series, {
    spec,
    basedOn: spec,
    recurrence: { ...recurrence, skippedDates },
    basedOnRecurrence: recurrence,
  });
}

async function end(series) {
  const placed = placedOf(series);
  const answers = placed.length
    ? { keep: gettext("End and keep booked jobs"), cancel: gettext("End and cancel booked jobs") }
    : { keep: gettext("End it") };
  const answer = await chooseFor(gettext("End this recurring order?"), placed, answers);
  if (answer) await call("JobService/EndSeries", series);
  if (answer === "cancel") for (const { jobId } of placed) await cancel({ ...series, jobId });
}

/**
 * Create a row for each upcoming date. ``act(work)`` wraps an action in a click handler.
 * @param {api.JobSeries} series
 */
function dateRows(series, act) {
  const dates = Object.fromEntries([
    ...(series.recurrence.skippedDates ?? []).map((date) => [
      date,
      [badge(gettext("skipped")), !series.endTime && restore],
    ]),
    ...cancelledDates(series).map((date) => [date, [badge(gettext("skipped"))]]),
    ...(series.nextTimes ?? []).map((time) => [dateOf(series, time), [null, skip]]),
    ...placedOf(series).map(({ date }) => [date, [badge(gettext("job booked"), "info"), skip]]),
  ]);
  const row = (date) => {
    const [label, work] = dates[date];
    const text = work === skip ? gettext("Skip") : gettext("Restore");
    const attributes = { class: "small", "aria-label": `${text}: ${dateName(date)}` };
    return el(
      "li",
      {},
      dateName(date),
      label,
      work &&
        button(
          text,
          act((now) => work(now, date)),
          attributes,
        ),
    );
  };
  return Object.keys(dates)
    .filter((date) => date >= dateOf(series, market.time * 1000))
    .sort()
    .map(row);
}

/** @param {api.JobSeries & { clientName?: string }} series */
function card(series, act, reload, pinParts) {
  const { spec, recurrence, clientName, missed = [] } = series;
  const about = [clientName, spec.reference, moment(epoch(bookedTimeOf(spec)), false), ruleText(recurrence.rule)];
  /** @param {api.MissedPickup} pickup */
  const warning = ({ pickupTime, reason }) =>
    epoch(pickupTime) > market.time - MISSED_SHOWN_S &&
    el(
      "p",
      { class: "notice warn" },
      gettext("Couldn’t book the job for {time}: {reason}", { time: shortTime(pickupTime), reason }),
    );
  const other = el("input", { type: "date", required: true, "aria-label": gettext("Another day") });
  const actions = el(
    "div",
    { class: "buttons" },
    el(
      "form",
      { onsubmit: act((now) => skip(now, other.value)) },
      el("div", { class: "buttons" }, other, el("button", {}, gettext("Skip this day"))),
    ),
    button(
      gettext("Edit"),
      act((now) => openSeriesForm(now, reload)),
    ),
    button(gettext("End it"), act(end), { class: "danger" }),
  );
  const title = `${placeName(spec.pickup)} → ${placeName(spec.dropoff)}`;
  return el(
    "section",
    { class: "series stack" },
    el("h3", {}, title),
    el("p", { class: "quiet" }, about.filter(Boolean).join(" · ")),
    pinParts && !series.endTime && el("div", { class: "buttons" }, ...pinParts(series, title)),
    ...missed.map(warning),
    el("ul", {}, ...dateRows(series, act)),
    !series.endTime && actions,
  );
}

function openSeries(clientId, onChanged, pinParts) {
  const [list, error, names] = [el("div", { class: "stack" }), errorLine(), new Map()];
  const none = el(
    "p",
    { hidden: true },
    gettext("No recurring orders. To create one, choose “Repeat” in a new order."),
  );
  const seriesOf = async (id, pageToken = "") => {
    const { series = [], nextPageToken } = await ask("JobService/ListSeries", { clientId: id, pageToken });
    return nextPageToken ? [...(await seriesOf(id, nextPageToken)), ...series] : series;
  };
  // Fetch the series again before acting, because a job may have been placed since the list was loaded.
  const actionOf = (series) => (work) =>
    attempting(error, async () => {
      try {
        await work((await seriesOf(series.clientId)).find(({ seriesId }) => seriesId === series.seriesId) ?? series);
      } catch (problem) {
        list.parentElement.scrollTo(0, 0);
        throw problem;
      } finally {
        onChanged();
        await load();
      }
    });
  const load = async () => {
    const all = (await seriesOf(clientId)).filter((series) => !series.endTime || placedOf(series).length);
    for (const { clientId: personId } of clientId ? [] : all)
      if (!names.has(personId))
        names.set(personId, (await ask("PeopleService/GetProfile", { personId })).profile?.displayName || personId);
    const named = all.map((series) => ({ ...series, clientName: names.get(series.clientId) }));
    showItems(
      list,
      named,
      ({ seriesId }) => seriesId,
      (series) => card(series, actionOf(series), attempting(error, load), pinParts),
    );
    none.hidden = all.length > 0;
  };
  const dialog = openDialog(gettext("Recurring orders"), [error, none, list]);
  // Operators pin a series in a second dialog on top of this one, so reload whenever a dialog closes.
  const reload = () => (dialog.open ? attempting(error, load)() : document.removeEventListener("close", reload, true));
  if (pinParts) document.addEventListener("close", reload, true);
  attempting(error, load)();
}

/**
 * Create the button that opens the list (for all clients if ``clientId`` is empty). ``onChanged`` runs after an action.
 * @param {string} clientId
 * @param {() => unknown} onChanged
 * @param {(series: api.JobSeries, title: string) => Node[]} [pinParts] Renders an operator's pin controls.
 * @param {Record<string, string>} attributes
 */
export const seriesButton = (clientId, onChanged, pinParts, attributes = { icon: "clock" }) =>
  button(gettext("Recurring orders"), () => openSeries(clientId, onChanged, pinParts), attributes);
