"""A day costs and pays the same, whether its reports arrive in time, late or out of order."""

from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from math import dist

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command, PositionUpdate
from dispatcher.core.errors import DispatchError, NotYours, WrongState
from dispatcher.core.events import WITH_POSTINGS, event_body
from dispatcher.core.roles import Role
from dispatcher.core.times import SECOND, timestamp
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.job_model.stops import DROPOFF_ID, HANDOVER, PICKUP_ID, RETURN, open_stops
from gig.v1 import pb
from tests.support.kit import MarketHarness, Phone, intervention, north, place_at, stop
from tests.support.logs import violations
from tests.support.market.operations import AGREED, BY, to

DEPOT = (0, 0)
COMPENSATION = 250
TARIFFS = {
    "distance": ("base = 400, per_km = 200", "base = 300, per_km = 150"),
    "everything": (
        'base = 400, per_km = 200, per_minute = 30, per_stop = 90, waiting_per_minute = 40, waiting_free = "60s"',
        "base = 100, per_km = 150, per_minute = 20, per_stop = 50, waiting_per_minute = 25, minimum = 700",
    ),
}
FLOOR = 'floors = [{ counts = "COUNTED_WORK_%s", settled = "SETTLED_BY_JOB", rates = [{ per_hour = 6000 }] }]'
RULES = ["", FLOOR % "ENGAGED", FLOOR % "TRIP", "employment.hourly_wage = 1500"]


@dataclass(frozen=True)
class Day:
    """What happened in the street. Each door is (metres north and east of the depot, cash, wait in seconds, result)."""

    doors: list[tuple[tuple[int, int], int, int, str]]
    kind: str = "DELIVERY"
    tariff: str = "distance"
    rules: str = ""
    pays_cash: bool = False
    meter: int | None = None
    relay_after: int = 0  # Cy takes over after this many doors


@dataclass(frozen=True)
class Telling:
    """How the market hears of a day. Bo's reports are delayed from the step with index ``silent_from``."""

    silent_from: int = 99
    desk: str = ""
    desk_after: int = 0
    accepts_each: bool = False
    is_heard_last: bool = False
    changes_policy: bool = False
    order: list[int] = field(default_factory=list)


class Run(MarketHarness):
    def __init__(self, day: Day) -> None:
        fare, pay = TARIFFS[day.tariff]
        changes = f"""
            tax_basis_points = 1000
            fares = [{{ kind = "JOB_KIND_{day.kind}", {fare} }}]
            pays = [{{ kind = "JOB_KIND_{day.kind}", {pay} }}]
            cancellations = [{{ fault = "FAULT_PLATFORM", compensation_minor_units = {COMPENSATION} }}]
            payments.taximeter = true
            travel.straight_line.circuity = 1.0
            {day.rules}
        """
        rules = policy.apply_changes(policy.load("plain"), changes)
        rules.ClearField("surge")
        super().__init__(rules)

        self.day = day
        self.at = DEPOT
        self.seen = PositionUpdate(*north(*DEPOT), self.now)
        self.unsent: list[tuple[object, ...]] = []
        self.join("bo")

        load = {"unloaded": {"parcels": 1}} if day.kind == "DELIVERY" else {}
        *between, (end, cash, _, _) = day.doors
        self.place(
            kind=f"JOB_KIND_{day.kind}",
            dropoff=north(*end),
            stops=[stop(north(*at), collect_minor_units=amount, **load) for at, amount, _, _ in between],
            collect_minor_units=cash,
            pays_cash=day.pays_cash,
            **({"load": pb.Load(parcels=len(day.doors))} if load else {}),
        )
        self.booked_fare = self.job().fare.total.minor_units
        self.desk("assign_job", assignment=to("bo", AGREED))

    def join(self, courier_id: str) -> None:
        with suppress(WrongState):  # they may be online already
            self.online(courier_id, north(*self.at), capacity=pb.Load(parcels=9, persons=4))

    def desk(self, kind: str, **fields: object) -> None:
        self.do(intervention(kind, "job", live=Phone(self.seen), **fields, **BY))

    def hand_over(self, courier_id: str = "cy") -> None:
        self.join(courier_id)
        self.desk("hand_over_job", assignment=to(courier_id, AGREED), handover_place=place_at(north(*self.at)))

    def drive(self, to_point: tuple[int, int]) -> None:
        self.now += round(30 + dist(self.at, to_point) / 8) * SECOND
        self.at = to_point

    def send(self, courier_id: str, stop_id: int, step: str, at_us: int, cash: int | None = None) -> None:
        if step == "METER":
            self.do(Command(pb.RepriceRideRequest(courier_id=courier_id, job_id="job", meter_minor_units=cash)))
            return

        fields = {"step": f"PROGRESS_STEP_{step}", "stop": stop_id, "occurred_time": timestamp(at_us)}
        progress = pb.Progress(job_id="job", cash_minor_units=cash, cash_reason="as counted" if cash else "", **fields)
        self.do(Command(pb.ReportProgressRequest(courier_id=courier_id, progress=progress), live=Phone(self.seen)))

    def accept(self) -> None:
        if queries.late_reports(self.market):
            self.desk("accept_report")

    def catch_up(self, telling: Telling) -> None:
        """Send Bo's reports. Once the job is no longer his, their order does not matter."""
        if telling.changes_policy and self.state() in ("COMPLETED", "FAILED"):
            changed = policy.load("plain")
            changed.travel.CopyFrom(queries.policy(self.market).travel)
            changed.employment.CopyFrom(queries.policy(self.market).employment)
            changed.payments.taximeter = True
            self.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=changed)))

        unsent = self.unsent
        if self.job().courier_id != "bo":
            unsent = [report for _, report in sorted(zip([*telling.order, *range(99)], unsent, strict=False))]
        for report in unsent:
            with suppress(NotYours, WrongState):  # an app drops a report that says nothing new
                self.send(*report)
            if telling.accepts_each:
                self.accept()
        self.accept()
        self.unsent = []

    def serve_added_stop(self, courier_id: str, purpose: int) -> None:
        (added,) = (one for one in open_stops(self.job()) if one.purpose == purpose)
        self.send(courier_id, added.stop_id, "COMPLETED", self.now)

    def totals(self) -> Counter[tuple[str, int, int]]:
        """Return the ledger by person, account and whether it is compensation, after checking the log."""
        assert check_ledger(self.log)[1] == violations(self.log) == []
        assert Market.replay(self.log).snapshot() == Market.restore(self.market.snapshot()).snapshot()
        sums: Counter[tuple[str, int, int]] = Counter()
        for event in self.log:
            if event.WhichOneof("body") in WITH_POSTINGS:
                postings = event_body(event).postings
                for leg in (*postings.legs, *postings.transfers):
                    if leg.account != pb.ACCOUNT_PLATFORM:
                        is_compensation = leg.line == pb.PRICE_LINE_KIND_CANCELLATION
                        sums[leg.holder_id, leg.account, is_compensation] += leg.minor_units
        return sums


DESK = {
    "": lambda _run: None,
    "calls off": lambda run: run.desk("cancel_job"),
    "calls off for the client": lambda run: run.desk("cancel_job", fault="FAULT_CLIENT"),
    "completes": lambda run: run.desk("complete_job"),
    "ends": lambda run: run.desk("record_step", completion={"step": "PROGRESS_STEP_FAILED"}),
    "hands over in vain": Run.hand_over,
}


def tell(day: Day, telling: Telling) -> Run:
    run = Run(day)
    courier_id = "bo"
    for index, (at, cash, wait_s, result) in enumerate([(DEPOT, 0, 90, "served"), *day.doors]):
        is_last = index == len(day.doors)
        stop_id = DROPOFF_ID if is_last else index or PICKUP_ID
        run.drive(at)
        reports = [(courier_id, stop_id, "ARRIVED", run.now)] * bool(wait_s)
        run.now += wait_s * SECOND
        if is_last and day.meter:
            reports.append((courier_id, stop_id, "METER", run.now, day.meter))
        cash += (day.meter or run.booked_fare) * (is_last and day.pays_cash)
        reports.append(
            (courier_id, stop_id, *(("COMPLETED", run.now, cash) if result == "served" else ("FAILED", run.now)))
        )

        if courier_id == "bo" and index >= telling.silent_from:
            run.unsent += reports
        else:
            run.seen = PositionUpdate(*north(*at), run.now)
            for report in reports:
                run.send(*report)

        run.now += 20 * SECOND
        if index == telling.desk_after:
            DESK[telling.desk](run)
        if index and index == day.relay_after:
            run.drive((at[0] + 300, at[1] + 200))
            run.hand_over()
            if not telling.is_heard_last:
                run.catch_up(telling)
            courier_id = "cy"
            run.serve_added_stop("cy", HANDOVER)

    run.catch_up(telling)
    if run.state() == "PICKED_UP":
        run.drive(DEPOT)
        run.serve_added_stop(courier_id, RETURN)
    return run


@st.composite
def days(draw: st.DrawFn) -> tuple[Day, Telling]:
    kind = draw(st.sampled_from(["DELIVERY", "DELIVERY", "RIDE"]))
    desk = draw(st.sampled_from([*DESK, "relay", "relay"]))
    count = draw(st.integers(2 if desk == "relay" else 1, 3))
    may_refuse = kind == "DELIVERY" and desk not in ("completes", "ends", "hands over in vain")
    doors = [
        (
            (1200 * number + draw(st.integers(0, 600)), draw(st.integers(-900, 900))),
            draw(st.sampled_from([0, 1500])) * (kind == "DELIVERY"),
            draw(st.sampled_from([0, 400])),
            draw(st.sampled_from(["served"] * 4 + ["refused"] * may_refuse)),
        )
        for number in range(1, count + 1)
    ]

    is_served = all(result == "served" for *_, result in doors)
    relay_after = draw(st.integers(1, count - 1)) if desk == "relay" else 0
    day = Day(
        doors,
        kind,
        tariff=draw(st.sampled_from(list(TARIFFS))),
        rules=draw(st.sampled_from(RULES)),
        pays_cash=is_served and draw(st.booleans()),
        meter=draw(st.sampled_from([None, 2500])) if kind == "RIDE" else None,
        relay_after=relay_after,
    )

    silent_from = draw(st.integers(1, relay_after or count))
    return day, Telling(
        silent_from,
        desk=desk if desk in DESK else "",
        desk_after=draw(st.integers(silent_from - 1, count)),
        accepts_each=draw(st.booleans()),
        is_heard_last=relay_after == count - 1 and is_served and draw(st.booleans()),
        changes_policy=draw(st.booleans()),
        order=draw(st.permutations(range(8))),
    )


def without_compensation(run: Run) -> dict[tuple[str, int], int]:
    return {
        (person, account): amount
        for (person, account, is_extra), amount in run.totals().items()
        if amount and not is_extra
    }


@given(days())
def test_late_reports_give_the_bill_of_reports_in_time(told: tuple[Day, Telling]) -> None:
    day, telling = told
    in_time = tell(day, Telling())
    late = tell(day, telling)

    assert late.job().outcome == in_time.job().outcome
    assert without_compensation(late) == pytest.approx(without_compensation(in_time), abs=2)


THREE_DOORS = [((metres, 0), 100, 0, "served") for metres in (1000, 2000, 4000)]


def test_each_leg_is_paid_to_the_courier_who_drove_it() -> None:
    totals = without_compensation(tell(Day(THREE_DOORS, relay_after=2), Telling(1, is_heard_last=True)))

    # The handover is 361 m from the second door and 1712 m from the third.
    assert (totals["bo", pb.ACCOUNT_COURIER], totals["cy", pb.ACCOUNT_COURIER]) == (300 + 354, 300 + 257)
    assert (totals["bo", pb.ACCOUNT_COURIER_CASH], totals["cy", pb.ACCOUNT_COURIER_CASH]) == (-200, -100)
    assert totals["ann", pb.ACCOUNT_CLIENT] == -1200


@pytest.mark.parametrize("accepts_each", [False, True])
def test_a_courier_sent_out_in_vain_is_compensated_once_and_the_one_who_delivered_is_not(accepts_each: bool) -> None:
    run = tell(Day(THREE_DOORS), Telling(1, "hands over in vain", 1, accepts_each))
    run.send("bo", DROPOFF_ID, "COMPLETED", run.now, 90)
    run.accept()

    pay = {key: amount for key, amount in run.totals().items() if key[1] == pb.ACCOUNT_COURIER and amount}
    assert pay == {("bo", pb.ACCOUNT_COURIER, False): 900, ("cy", pb.ACCOUNT_COURIER, True): COMPENSATION}
    assert run.courier_state("cy") == "FREE"


def pick_up(day: Day) -> Run:
    run = Run(day)
    run.send("bo", PICKUP_ID, "COMPLETED", run.now)
    return run


def test_a_handover_at_an_outdated_position_moves_to_the_last_stop_reached() -> None:
    run = pick_up(Day(THREE_DOORS))
    for stop_id in (1, 2):
        run.drive((1000 * stop_id, 0))
        run.unsent.append(("bo", stop_id, "COMPLETED", run.now))
    run.join("cy")
    run.desk("hand_over_job", assignment=to("cy", AGREED))
    run.catch_up(Telling())

    assert [one.place for one in open_stops(run.job())] == [place_at(north(2000)), place_at(north(4000))]
    assert (run.totals()["bo", pb.ACCOUNT_COURIER, False], run.job().pay.total.minor_units) == (600, 600)


def test_a_job_that_goes_back_to_its_first_courier_keeps_its_fare_and_his_first_part() -> None:
    run = pick_up(Day(THREE_DOORS))
    for stop_id, giver, receiver in ((1, "bo", "cy"), (2, "cy", "bo")):
        run.drive((1000 * stop_id + 500, 0))
        run.hand_over(receiver)
        run.send(giver, stop_id, "COMPLETED", run.now - SECOND)
        run.accept()
        run.serve_added_stop(receiver, HANDOVER)
    run.send("bo", DROPOFF_ID, "COMPLETED", run.now)

    totals = without_compensation(run)
    assert (totals["ann", pb.ACCOUNT_CLIENT], totals["bo", pb.ACCOUNT_COURIER]) == (-1200, 2 * (300 + 225))


def test_moving_an_open_handover_pays_the_courier_with_the_load_and_compensates_the_others_once() -> None:
    run = pick_up(Day(THREE_DOORS))
    for metres, courier_id in enumerate(["cy", "di", "cy", "di"], 2):
        run.drive((100 * metres, 0))
        run.hand_over(courier_id)

    pay = {key[0]: amount for key, amount in run.totals().items() if key[1] == pb.ACCOUNT_COURIER}
    assert pay == {"bo": 300 + 75, "cy": COMPENSATION, "di": COMPENSATION}


def test_a_courier_keeps_a_job_whose_handover_an_operator_has_dropped() -> None:
    run = pick_up(Day(THREE_DOORS))
    run.hand_over()
    about = {"client_id": "ann", "job_id": "job"}
    by_desk = {"role": Role.OPERATOR, "caller_id": "olu"}
    run.do(Command(pb.QuoteChangeRequest(**about, stops={}), **by_desk))
    run.do(Command(pb.ChangeJobRequest(**about, change_id=run.job().change.change_id, accept_late=True), **by_desk))
    run.send("bo", 1, "COMPLETED", run.now)
    run.accept()
    run.send("cy", DROPOFF_ID, "COMPLETED", run.now)

    assert (run.state(), run.totals()["bo", pb.ACCOUNT_COURIER_CASH, False]) == ("COMPLETED", -100)


def test_a_queued_job_that_was_delivered_apart_from_one_door_ends() -> None:
    run = Run(Day(THREE_DOORS))
    run.desk("unassign_job")
    run.send("bo", 1, "FAILED", run.now)
    run.send("bo", DROPOFF_ID, "COMPLETED", run.now)
    run.accept()

    assert (run.state(), run.totals()["bo", pb.ACCOUNT_COURIER_CASH, False]) == ("COMPLETED", -200)


def test_giving_up_late_does_not_count_as_a_call_at_the_drop_off() -> None:
    run = pick_up(Day(THREE_DOORS))
    run.hand_over()
    run.send("bo", 0, "FAILED", run.now)
    run.accept()

    assert [one.stop_id for one in open_stops(run.job())] == [3, 1, 2, DROPOFF_ID]


@pytest.mark.parametrize("wrong", [{"stop": 7}, {"cash_minor_units": 10**9}, {"stop": 2}])
def test_a_rejected_report_does_not_restore_an_interrupted_job(wrong: dict[str, int]) -> None:
    run = Run(Day(THREE_DOORS))
    run.do(Command(commands.EndSilentShift(courier_id="bo")))
    length = len(run.log)

    with pytest.raises(DispatchError):
        run.progress("COMPLETED", **wrong)
    assert (len(run.log), run.state()) == (length, "QUEUED")
