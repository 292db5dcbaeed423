"""Replay a log at the current prices and at the proposed prices, and total the difference for each courier.

Every assignment and timestamp stays as recorded. Only the amounts in the events are recomputed, using the market's own
rules, so that floors see the repriced earnings. Nothing is written to the log or the ledger.
"""

from collections import Counter
from collections.abc import Container, Iterable

from dispatcher.core.events import WITH_POSTINGS, event_body
from dispatcher.core.messages import copy_message
from dispatcher.core.stops import has_handover
from dispatcher.core.times import LATEST_US, SECOND, occurred_us, timestamp, timestamp_us
from dispatcher.ledger import journal, wages
from dispatcher.market.couriers.shifts import end_shift
from dispatcher.market.engine.deadline_decisions import end_period
from dispatcher.market.engine.market import Market
from dispatcher.market.payments.floors import apply_floors
from dispatcher.market.payments.verification import ENDS_STOP
from dispatcher.market.payments.wages import drop_job_pay, find_wage, price_shift
from dispatcher.market.repricing.jobs import reprice_ending, reprice_floor, reprice_waiting
from dispatcher.market.state.drafts import Drafts
from dispatcher.policy.price_parameters import list_unevaluated, with_prices
from dispatcher.pricing import floors
from gig.v1 import pb

Event = pb.Event

# The events that always keep their posted amounts, apart from a floor's top-up.
KEPT_EVENTS = {
    "job_cancelled": pb.KEPT_REASON_CANCELLATION,
    "job_released": pb.KEPT_REASON_CANCELLATION,
    "reservation_ended": pb.KEPT_REASON_CANCELLATION,
    "job_handed_over": pb.KEPT_REASON_HANDOVER,
}
REPRICED_EVENTS = WITH_POSTINGS | {"policy_set", "courier_online", "job_picked_up"}


class _Totals:
    """Posting totals in minor units, excluding tips and reimbursed expenses."""

    def __init__(self) -> None:
        self.pay = Counter[str]()
        self.by_account = Counter[int]()

    def add(self, postings: pb.Postings) -> None:
        for leg in postings.legs:
            if leg.line not in journal.PASSED_ON:
                self.by_account[leg.account] += leg.minor_units
                if leg.account == journal.COURIER:
                    self.pay[leg.holder_id] += leg.minor_units


class Repricing:
    """Compares what recorded work pays under two policies. Call ``add`` for each event, then ``finish``.

    The baseline is repriced too, because the amounts actually paid may come from earlier policies.

    Args:
        market: A private copy of the market as it was before the first event. It is unusable afterwards.
        current: The baseline policy.
        proposed: The policy to compare against the baseline.
        start_us: The market time from which postings are repriced and counted.
        only_couriers: The couriers whose work is repriced and counted, or None for all of them.

    Raises:
        PolicyError: The policies have different currencies.
    """

    def __init__(
        self,
        market: Market,
        current: pb.Policy,
        proposed: pb.Policy,
        start_us: int = 0,
        only_couriers: Container[str] | None = None,
    ) -> None:
        self._market = market
        self._only_couriers = only_couriers
        self._current = current
        self._proposed = with_prices(current, proposed)
        self._unevaluated = list_unevaluated(current, proposed)
        self._start_us = start_us
        self._replays: tuple[_Replay, _Replay] | None = None

    def list_started_job_ids(self) -> list[str]:
        """Return the jobs that have a courier or an open offer, whose later events a sample must include."""
        return [job.job_id for job in self._market.state.jobs.values() if job.courier_id]

    def add(self, event: Event) -> None:
        """Process the next event in the log."""
        if timestamp_us(event.time) < self._start_us or not self._market.state.policy.version:
            self._market.state.sequence = event.sequence - 1  # a sample leaves gaps
            self._market.apply((event,))
            return

        before, after = self._replays or self._start()
        after.add(event)
        before.add(event)

    def finish(self) -> pb.PolicyPreview:
        """Return the comparison, with the couriers who lose the most listed first."""
        baseline, proposal = self._replays or self._start()
        before = baseline.finish()
        after = proposal.finish()

        preview = pb.PolicyPreview(
            start_time=timestamp(self._start_us),
            end_time=timestamp(self._market.time_us),
            currency_code=self._current.currency_code,
            completed_jobs=len(proposal.completed_ids),
            repriced_jobs=len(proposal.amounts.keys() & proposal.completed_ids),
            unevaluated_parameters=self._unevaluated,
            policy_changes=proposal.policy_changes,
        )
        preview.fares.before = -before.by_account[journal.CLIENT]
        preview.fares.after = -after.by_account[journal.CLIENT]
        preview.margin.before = before.by_account[journal.PLATFORM]
        preview.margin.after = after.by_account[journal.PLATFORM]

        for reason, count in sorted(proposal.kept.items()):
            preview.kept.add(reason=reason, count=count)
        for courier_id in {*before.pay, *after.pay, *proposal.worked_s}:
            row = preview.couriers.add(courier_id=courier_id)
            row.pay.before = before.pay[courier_id]
            row.pay.after = after.pay[courier_id]
            row.worked.seconds = proposal.worked_s[courier_id]
        preview.couriers.sort(key=lambda row: (row.pay.after - row.pay.before, row.courier_id))
        return preview

    def _start(self) -> tuple[_Replay, _Replay]:
        self._start_us = max(self._start_us, self._market.time_us)
        copy = Market.restore(self._market.snapshot())
        proposal = _Replay(self._market, self._proposed, self._start_us, self._only_couriers)
        # A job that the proposal cannot price keeps its posted amounts on both sides.
        baseline = _Replay(copy, self._current, self._start_us, self._only_couriers, only_jobs=proposal.amounts)
        self._replays = baseline, proposal
        return self._replays


class _Replay:
    """Applies events to a private market at one policy's prices. ``only_jobs`` limits which jobs are repriced."""

    def __init__(
        self,
        market: Market,
        prices: pb.Policy,
        start_us: int,
        only_couriers: Container[str] | None,
        only_jobs: Container[str] | None = None,
    ) -> None:
        state = market.state
        self._market = market
        self._state = state
        self._prices = prices
        self._start_us = start_us
        self._only_couriers = only_couriers
        self._only_jobs = only_jobs
        self._logged_policies = {policy.version: policy for policy in state.policies_since(0)}
        self._period_end_us = LATEST_US
        self._totals = _Totals()
        # The couriers who started a shift during the period, and the repriced wages keyed by shift ID.
        self._started_shift: set[str] = set()
        self._shift_wages: dict[int, int] = {}

        self.completed_ids: set[str] = set()
        self.policy_changes = 0
        self.kept: Counter[pb.KeptReason.ValueType] = Counter()
        self.worked_s = Counter[str]()
        # Each repriced job's serialised postings, original and repriced, keyed by job ID.
        self.amounts: dict[str, tuple[bytes, bytes]] = {}

        body = pb.PolicySet(
            policy=with_prices(state.policy, prices),
            time_zone_rules=state.time_zone_rules,
            roads_digest=state.roads_digest,
        )
        self._apply(Event(sequence=state.sequence, time=timestamp(start_us), policy_set=body))
        self._schedule_period_end(start_us)

    @property
    def _logged_policy(self) -> pb.Policy:
        return self._logged_policies[max(self._logged_policies)]

    def add(self, event: Event) -> None:
        now_us = timestamp_us(event.time)
        while now_us >= self._period_end_us and not self._follows_logged_periods():
            self._settle_due_periods(max(self._period_end_us, self._state.time_us))

        kind = event.WhichOneof("body") or ""
        if kind == "period_settled":
            self._replace_settlement(event, now_us)
        elif kind in REPRICED_EVENTS and (kind == "policy_set" or self._is_counted(event)):
            self._apply_and_count(self._reprice(copy_message(event), kind, now_us))
        elif kind == "surge_updated":
            self._state.time_us = now_us  # jobs record their own multipliers, so these frequent ticks can be skipped
        else:
            self._apply(event)

    def finish(self) -> _Totals:
        """Settle open shifts and pay periods as if they ended now. Otherwise a new wage or floor could go unnoticed."""
        for courier_id in self._select_couriers(self._state.couriers):
            accrued = self._accrue_open_shift(courier_id)
            self._accrue_open_period(courier_id, accrued)
        return self._totals

    def _select_couriers(self, courier_ids: Iterable[str]) -> list[str]:
        return [each for each in courier_ids if self._only_couriers is None or each in self._only_couriers]

    def _is_counted(self, event: Event) -> bool:
        if self._only_couriers is None:
            return True

        body = event_body(event)
        legs = body.postings.legs if hasattr(body, "postings") else ()
        paid_ids = [leg.holder_id for leg in legs if leg.account == journal.COURIER]
        named_id = getattr(body, "courier_id", event.operator_acted.intervention.courier_id)
        return bool(self._select_couriers([named_id, *paid_ids]))

    def _apply(self, event: Event) -> None:
        self._state.sequence = event.sequence - 1  # allow gaps, as the replay adds and drops period settlements
        self._market.apply((event,))

    def _apply_and_count(self, event: Event) -> None:
        kind = event.WhichOneof("body") or ""
        if kind in WITH_POSTINGS:
            self._totals.add(getattr(event, kind).postings)
        self._apply(event)

    def _reprice(self, event: Event, kind: str, now_us: int) -> Event:
        """Reprice an event in place and return it."""
        state = self._state
        match body := getattr(event, kind):
            case pb.PolicySet():
                self.policy_changes += 1
                self._logged_policies[body.policy.version] = copy_message(body.policy)
                body.policy.CopyFrom(with_prices(body.policy, self._prices))
                body.keeps_terms = False
            case pb.CourierOnline():
                self._started_shift.add(body.courier_id)
                body.hourly_wage = state.next_hourly_wage(body.courier_id)
            case pb.CourierOffline():
                self._reprice_shift_end(body, now_us)
            case pb.ShiftRevised():
                self._reprice_correction(body.courier_id, body.shift, body.earlier_shift, body.postings)
            case pb.OperatorActed(intervention=action) if action.HasField("shift"):
                self._reprice_correction(action.courier_id, action.shift, action.earlier_shift, body.postings)
            case pb.JobPickedUp():
                reprice_waiting(state, body, now_us)
            case pb.StopReported() if body.step in ENDS_STOP:
                reprice_waiting(state, body, now_us)
            case pb.JobCompleted() | pb.JobFailed():
                self._reprice_job(event, body, now_us)
            case pb.JobCancelled() | pb.JobReleased() | pb.JobHandedOver():
                if any(_is_fare_or_pay(leg.account, leg.line) for leg in body.postings.legs):
                    self.kept[KEPT_EVENTS[kind]] += 1
                if not any(leg.held for leg in body.postings.legs):
                    reprice_floor(state, event, now_us)
            case _ if any(_is_fare_or_pay(leg.account, leg.line) for leg in body.postings.legs):
                self.kept[KEPT_EVENTS.get(kind, pb.KEPT_REASON_ADJUSTMENT)] += 1
                if event.operator_acted.HasField("work_time"):
                    self._restore_corrected_job(body)
        return event

    def _reprice_job(self, event: Event, body: pb.JobCompleted | pb.JobFailed, now_us: int) -> None:
        if isinstance(body, pb.JobCompleted):
            self.completed_ids.add(body.job_id)
        if self._keep_if_held(body.postings):
            return

        logged_policy = self._logged_policies.get(self._state.jobs[body.job_id].policy_version, self._logged_policy)
        posted = copy_message(body.postings)
        reason: pb.KeptReason.ValueType | None = pb.KEPT_REASON_NO_TARIFF
        if self._only_jobs is None or body.job_id in self._only_jobs:
            reason = reprice_ending(self._state, body, logged_policy, now_us)
        is_partial = isinstance(body, pb.JobFailed) or has_handover(self._state.jobs[body.job_id])
        if not reason or (is_partial and not self._has_advance(body.postings)):
            reprice_floor(self._state, event, now_us)
        drop_job_pay(self._state, [event])
        if reason:
            self.kept[reason] += 1
        else:
            self.amounts[body.job_id] = posted.SerializeToString(), body.postings.SerializeToString()

    def _restore_corrected_job(self, body: pb.OperatorActed) -> None:
        """Undo the repricing of a job that an operator rebills, because the correction refers to its posted amounts."""
        for job_id in self.amounts.keys() & body.intervention.job_ids:
            posted, repriced = map(pb.Postings.FromString, self.amounts.pop(job_id))
            body.postings.legs.extend(journal.subtract(posted.legs, repriced.legs))

    @staticmethod
    def _has_advance(postings: pb.Postings) -> bool:
        return any(leg.why.code == pb.REASON_CODE_LATE_WORK for leg in postings.legs)

    def _keep_if_held(self, postings: pb.Postings) -> bool:
        is_held = any(leg.held and leg.line not in journal.PASSED_ON for leg in postings.legs)
        if is_held:
            self.kept[pb.KEPT_REASON_HELD_PAY] += 1
        return is_held

    # --- Shifts

    def _reprice_shift_end(self, body: pb.CourierOffline, now_us: int) -> None:
        state = self._state
        at_us = occurred_us(body, now_us)
        if body.HasField("shift"):
            self.worked_s[body.courier_id] += body.shift.worked.seconds
        else:
            self._count_time_online(body.courier_id, at_us)

        if body.courier_id not in self._started_shift:
            return  # the shift started before the period

        wage = state.couriers[body.courier_id].hourly_wage
        self._shift_wages[body.shift.shift_id] = wage
        if wage and body.HasField("shift"):
            shift = self._price_timesheet(body.courier_id, body.shift, wage)
            body.postings.CopyFrom(wages.build_wage_postings(shift, body.courier_id, state.policy.currency_code))
        elif not self._keep_if_held(body.postings):
            body.postings.CopyFrom(self._price_shift_end(body.courier_id, at_us))

    def _price_shift_end(self, courier_id: str, at_us: int) -> pb.Postings:
        drafts = Drafts(self._state, at_us)
        end_shift(self._state, courier_id, "preview", at_us, drafts)
        apply_floors(self._state, drafts.events, at_us)
        return drafts.events[-1].courier_offline.postings

    def _reprice_correction(self, courier_id: str, shift: pb.Shift, earlier: pb.Shift, postings: pb.Postings) -> None:
        """Reprice a corrected timesheet entry, unless its shift started before the period."""
        state = self._state
        self.worked_s[courier_id] += shift.worked.seconds - earlier.worked.seconds
        start_us = timestamp_us(shift.start_time)
        if not earlier.shift_id and start_us >= self._start_us:
            self._shift_wages[shift.shift_id] = find_wage(state, courier_id, start_us) or shift.hourly_wage
        wage = self._shift_wages.get(shift.shift_id)
        if wage is None or wage == earlier.hourly_wage:
            return

        posted = self._price_timesheet(courier_id, earlier, wage).gross_minor_units
        corrected = self._price_timesheet(courier_id, shift, wage)
        postings.CopyFrom(wages.build_wage_postings(corrected, courier_id, state.policy.currency_code, posted))

    def _price_timesheet(self, courier_id: str, shift: pb.Shift, wage: int) -> pb.Shift:
        times_s = shift.start_time.seconds, shift.end_time.seconds, shift.breaks.seconds
        return price_shift(self._state, courier_id, *times_s, wage)

    def _accrue_open_shift(self, courier_id: str) -> int:
        """Add the wages or top-up that the courier would get by going offline now, and return that amount."""
        state = self._state
        if not state.is_online(courier_id):
            return 0

        self._count_time_online(courier_id, state.time_us)
        paid = self._totals.pay[courier_id]
        self._totals.add(self._price_shift_end(courier_id, state.time_us))
        return self._totals.pay[courier_id] - paid

    def _count_time_online(self, courier_id: str, until_us: int) -> None:
        since_us = max(timestamp_us(self._state.couriers[courier_id].online_time), self._start_us)
        if self._state.is_hourly(courier_id):
            self.worked_s[courier_id] += max(until_us - since_us, 0) // SECOND
        else:
            self.worked_s[courier_id] += self._state.clocks[courier_id].measure_online_us(since_us, until_us) // SECOND

    # --- Pay periods

    def _follows_logged_periods(self) -> bool:
        """Return whether the log settles the same periods. Its settlements run slightly late, which affects amounts."""
        logged = self._logged_policy
        has_floors = floors.list_floors_settled_by(floors.PAY_PERIOD, logged)
        return bool(has_floors) and logged.pay_period == self._prices.pay_period

    def _replace_settlement(self, event: Event, now_us: int) -> None:
        courier_id = event.period_settled.courier_id
        if self._keep_if_held(event.period_settled.postings):
            self._apply_and_count(event)
        elif self._follows_logged_periods() and self._state.period_end(courier_id) is not None:
            self._settle_period(courier_id, now_us)

    def _settle_due_periods(self, now_us: int) -> None:
        for courier_id in self._select_couriers(self._state.couriers):
            if (self._state.period_end(courier_id) or LATEST_US) <= now_us:
                self._settle_period(courier_id, now_us)
        self._schedule_period_end(now_us)

    def _schedule_period_end(self, now_us: int) -> None:
        if self._state.job_rules.period_counts:
            _, self._period_end_us = floors.find_pay_period(self._prices.pay_period, now_us, self._state.time_zone)

    def _settle_period(self, courier_id: str, now_us: int) -> None:
        drafts = Drafts(self._state, now_us)
        end_period(self._state, courier_id, now_us, drafts)
        apply_floors(self._state, drafts.events, now_us)
        self._apply_and_count(drafts.events[0])

    def _accrue_open_period(self, courier_id: str, accrued: int) -> None:
        """Add the pay period's top-up so far. ``accrued`` is pay that the courier's clock does not include yet."""
        state = self._state
        if state.period_end(courier_id) is None:
            return

        clock = state.clocks[courier_id]
        work = clock.period_work(state.couriers[courier_id].state, state.time_us)
        top_up = max(floors.compute_highest_floor(state.period_floors(courier_id), work) - clock.earned - accrued, 0)
        self._totals.pay[courier_id] += top_up
        self._totals.by_account[journal.PLATFORM] -= top_up


def _is_fare_or_pay(account: int, line: int) -> bool:
    return account in (journal.CLIENT, journal.COURIER) and line not in journal.PASSED_ON
