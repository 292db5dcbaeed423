"""No accepted policy makes a round, a surge tick, a price, a score or a statement fail."""

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import numpy as np
import pytest
from google.protobuf.descriptor import FieldDescriptor
from hypothesis import assume, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, PolicyError
from dispatcher.core.times import SECOND
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.policy_document import format_policy_document
from dispatcher.log.lookups import PayLine
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.measures import Measures
from gig.v1 import pb
from services.worker.methods.statements import TimeOnShift, WorkRecords, build_statement, compute_phases
from tests.sizes import costly
from tests.support.floors import add_floors
from tests.support.fuzz.contract import FieldPath, choices_of, is_required, paths_of, range_of
from tests.support.fuzz.requests import square
from tests.support.kit import HERE, START, MarketHarness

HOUR_NS = 3600 * 10**9
FAR = (40.80, -73.94)
ROOMY = pb.Load(persons=4, parcels=8, weight_grams=200_000)
COURIERS = ("bo", "cy", "di")
# The queue zone contains the pickup, and the other zone the drop-off.
ZONES = json.dumps(
    {
        "type": "FeatureCollection",
        "features": [
            square(-73.99, 40.74, 0.02, "rank", "queue"),
            square(-73.95, 40.79, 0.02, "rush", "surge_override"),
        ],
    }
)


def full_policy() -> pb.Policy:
    """Return a policy with all parts, so that every field has an effect."""
    found = policy.load("city")
    found.matching.CopyFrom(policy.load("shared").matching)
    found.matching.forward.horizon.seconds = 600
    found.matching.promise.allowance.seconds = 600
    found.matching.promise.ride_detour_share = 0.5
    add_floors(found, "prop22")
    add_floors(found, "nyc-tlc")
    found.queues.no_shows = 2
    found.surge.emergency_caps.add(cap_percent=200, reason="a storm").start_time.seconds = START // SECOND
    found.ratings.exclusions.outage.seconds = 60
    return policy.validate_policy(found)


FULL = full_policy()


def _values(path: FieldPath) -> Iterator[Any]:
    """Return the ends of a field's bounds, all choices of an enum, or None for absent."""
    field = path.last
    if field.message_type is not None and not is_required(field):
        yield None
    if field.type == FieldDescriptor.TYPE_BOOL:
        yield from (False, True)
    elif field.enum_type is not None:
        yield from choices_of(field)
    elif (span := range_of(field)) is not None:
        yield from span


def _is_ruled(path: FieldPath) -> bool:
    """Return whether the market reads a field as a number, a time or a choice."""
    # These say which jobs a tariff is for. Its kind would have no tariff left.
    selectors = ("fares.kind", "pays.kind", "fares.weekdays", "pays.weekdays")
    selectors += tuple(f"{name}.{field}" for name in ("fares", "pays") for field in ("vehicle_types", "load_over"))
    return path.last.type != FieldDescriptor.TYPE_STRING and not path.name.startswith(("version", *selectors))


# A policy with "floor" is refused, whatever its values are.
PATHS = [path for path in paths_of(pb.Policy.DESCRIPTOR) if _is_ruled(path) and path.fields[0].name != "floor"]
CHANGES = [(path, value) for path in PATHS for value in _values(path)]
MODELS = ("straight_line", "planar")


def _changed(chosen: pb.Policy, path: FieldPath, value: Any) -> None:
    if value is None:
        path.holder(chosen).ClearField(path.last.name)
    else:
        path.set(chosen, [value] if path.last.is_repeated else value)


def _checked(changes: list[tuple[FieldPath, Any]]) -> pb.Policy | None:
    """Return the full policy with other values, or None if the policy would be refused."""
    chosen = pb.Policy()
    chosen.CopyFrom(FULL)
    for path, value in changes:
        _changed(chosen, path, value)
    travel = chosen.travel
    if travel.HasField("roads"):
        return None  # the market needs the network
    if travel.HasField("planar"):
        chosen.ClearField("surge")
        chosen.ClearField("nudges")
        travel.planar.metres_per_minute = travel.planar.metres_per_minute or 300.0
    try:
        return policy.validate_policy(chosen)
    except PolicyError:
        return None


class Day:
    """A day of a market that uses every part of its policy."""

    def __init__(self, chosen: pb.Policy) -> None:
        self.harness = MarketHarness(chosen, ZONES)
        self.kinds = [tariff.kind for tariff in chosen.fares]
        self.refused: list[str] = []

    def try_(self, command: Command) -> list[pb.Event]:
        """Run a command. A refusal is fine, and any other exception fails the test."""
        try:
            return self.harness.do(command)
        except DispatchError as error:
            self.refused.append(error.reason)
            return []

    def live(self, then: pb.Policy | None = None) -> None:
        """Run the day. ``then``: the policy of the second half, which starts with jobs in all states."""
        self._begin()
        for number in range(2):
            self._rounds()
            if number and then is not None:
                notice_s = queries.policy(self.harness.market).notice_period.seconds
                self.try_(Command(pb.SetPolicyRequest(policy=then, operator_id="olu")))
                self.harness.wait(notice_s + 1)
                assert queries.policy(self.harness.market).version == 2 or "CAP_TOO_FAR" in self.refused
                self._rounds()
            self._progress()
            self._rate(number)
            self._tick()
            self.harness.wait(3600)
        self._review()
        self._end()
        self._account()

    def _begin(self) -> None:
        for index, courier in enumerate(COURIERS):
            position = (HERE[0] + index * 0.002, HERE[1])
            try:
                self.harness.online(courier, position, capacity=ROOMY)
            except DispatchError as error:
                self.refused.append(error.reason)
        self._place("a")

    def _place(self, prefix: str) -> None:
        for index in range(4):
            kind = self.kinds[index % len(self.kinds)]
            places = {"pickup": HERE if index < 2 else FAR, "dropoff": FAR if index < 2 else HERE}
            try:
                self.harness.place(f"{prefix}{index}", f"ann{index}", kind=kind, **places)
            except DispatchError as error:
                self.refused.append(error.reason)

    def _rounds(self) -> None:
        for _ in range(2):
            for event in self.harness.round():
                if event.HasField("offer_made"):
                    offer = event.offer_made.offer
                    try:
                        self.harness.answer(offer.offer_id, offer.courier_id)
                    except DispatchError as error:
                        self.refused.append(error.reason)
            self.harness.wait(5)

    def _progress(self) -> None:
        for courier in COURIERS:
            held = queries.couriers(self.harness.market).get(courier)
            if held is None:
                continue

            for job_id in list(held.job_ids):
                for step, seconds in (("ARRIVED", 400), ("PICKED_UP", 900), ("COMPLETED", 0)):
                    if step == "COMPLETED":
                        for kind in (1, 4):
                            self.try_(
                                Command(
                                    pb.AddExpenseRequest(courier_id=courier, job_id=job_id, kind=kind, minor_units=1)
                                )
                            )
                    try:
                        self.harness.progress(step, job_id, courier)
                    except DispatchError as error:
                        self.refused.append(error.reason)
                    self.harness.wait(seconds)

    def _rate(self, number: int) -> None:
        for job in list(queries.jobs(self.harness.market).values()):
            if job.state == pb.JOB_STATE_COMPLETED:
                for rater, rater_id in ((pb.ACTOR_CLIENT, job.client_id), (pb.ACTOR_COURIER, job.courier_id)):
                    rating = pb.RateJobRequest(job_id=job.job_id, rater=rater, rater_id=rater_id, stars=1 + 4 * number)
                    self.try_(Command(rating))
                self.try_(
                    Command(pb.AddTipRequest(client_id=job.client_id, job_id=job.job_id, minor_units=1_000_000_000))
                )
            elif job.state == pb.JOB_STATE_QUEUED:
                self.try_(Command(pb.CancelJobRequest(job_id=job.job_id, client_id=job.client_id)))
        self._place(f"b{number}")

    def _tick(self) -> None:
        harness = self.harness
        for _ in range(2):
            if harness.market.surge_is_due(harness.now):
                harness.take(harness.market.tick_surge(PositionDelta.none(), harness.now))
            harness.wait(120)

    def _review(self) -> None:
        self.try_(Command(pb.OpenReviewRequest(operator_id="olu", subject_id="bo", statement="a complaint")))
        for reviewer in ("ria", "rex", "ray"):
            for event in self.try_(Command(pb.ClaimReviewRequest(reviewer_id=reviewer))):
                decided = Command(
                    pb.DecideReviewRequest(
                        reviewer_id=reviewer,
                        review_id=event.review_claimed.review_id,
                        outcome=2,
                        reason="heard both sides",
                    )
                )
                self.try_(decided)

    def _end(self) -> None:
        harness = self.harness
        for courier in COURIERS:
            self.try_(Command(pb.GoOfflineRequest(courier_id=courier)))
        harness.wait(30 * 86_400)
        harness.round()
        self.try_(Command(pb.SetPolicyRequest(policy=queries.policy(harness.market), operator_id="olu")))
        for book in (queries.rating_book(harness.market, person) for person in (COURIERS[0], "nobody")):
            for person in book.rated:
                assert np.isfinite(book.score(person, harness.now / SECOND, queries.score_rules(harness.market)))

    def _account(self) -> None:
        """Compute all reports about the day from its log."""
        harness = self.harness
        measures = Measures()
        for event in harness.log:
            measures.apply(event)
            for key in find_decisions(event):
                explain(event, key.decision_id, key.person_id, queries.policy(harness.market))
        statement_of(harness)
        format_policy_document(queries.policy(harness.market))
        again = Market.replay(harness.log)
        assert again.snapshot() == harness.market.snapshot()


def statement_of(harness: MarketHarness) -> pb.GetStatementResponse:
    """Return the statement of a courier from the postings of the log."""
    at = datetime.fromtimestamp(harness.now / SECOND, UTC)
    lines = [
        PayLine(
            sequence=event.sequence,
            time=at,
            job_id="",
            review_id="",
            kind=leg.line,
            minor_units=leg.minor_units,
            currency_code=body.postings.currency_code,
            rule=leg.rule,
            why=leg.why.SerializeToString(),
            account=leg.account,
        )
        for event in harness.log
        if "postings" in (body := getattr(event, event.WhichOneof("body"))).DESCRIPTOR.fields_by_name
        for leg in body.postings.legs
        if leg.account == pb.ACCOUNT_COURIER and leg.holder_id == "bo"
    ]

    jobs = [job for job in queries.jobs(harness.market).values() if job.courier_id == "bo"]
    phases = compute_phases(jobs[0]) if jobs else {1: timedelta(seconds=1)}
    return build_statement(WorkRecords(lines=lines, jobs=jobs, time=TimeOnShift(phases), opinions=[]), "USD")


def test_the_day_has_all_kinds_of_events() -> None:
    """Otherwise the tests below would prove nothing."""
    day = Day(FULL)
    day.live()
    bodies = {event.WhichOneof("body") for event in day.harness.log}
    assert bodies >= {"round_settled", "offer_made", "job_completed", "job_rated", "tip_added", "surge_updated"}
    assert bodies >= {"review_opened", "review_decided", "courier_offline"}


@pytest.mark.sampled
@pytest.mark.parametrize("model", MODELS)
@pytest.mark.parametrize("end", [0, -1], ids=["least", "most"])
def test_all_values_together_at_one_end_of_their_bounds(end: int, model: str) -> None:
    chosen = _checked(_at_one_end(end, model))
    assert chosen is not None
    Day(chosen).live()


@pytest.mark.parametrize("end", [0, -1], ids=["least", "most"])
def test_all_values_at_one_end_with_bundles_that_are_collected_in_one_visit(end: int) -> None:
    wanted = {"one_pickup": True, "under_way": False}
    sharing = [
        (path, wanted[path.last.name]) for path in PATHS if path.name in {f"matching.sharing.{n}" for n in wanted}
    ]
    chosen = _checked([*_at_one_end(end, MODELS[0]), *sharing])
    assert chosen is not None
    Day(chosen).live()


def _at_one_end(end: int, model: str) -> list[tuple[FieldPath, Any]]:
    changes = [(path, values[end]) for path in PATHS if (values := [v for v in _values(path) if v is not None])]
    of_model = f"travel.{model}."
    kept = [(path, value) for path, value in changes if path.name.startswith(of_model) or "travel." not in path.name]
    return [*kept, *_repairs()]


def _repairs() -> list[tuple[FieldPath, Any]]:
    """Yield values that cannot be at the end of their bounds together with the others."""
    wanted = {
        "matching.sharing.jobs_per_courier": 12,
        "matching.sharing.one_pickup": False,
        "surge.additive_minor_units": 1_000_000_000,
        "standing.declines_may_count": True,
        "privacy.expire_after": None,
        # Each of these replaces other values.
        "tax_millionths": 0,
        **{
            f"{name}.{field}": None
            for name in ("fares", "pays")
            for field in (
                "fare_share_basis_points",
                "extras.basis_points",
                "extras.flat",
                "extras.fee",
                "extras.booked",
                "extras.weekdays",
            )
        },
        "floors.counts": pb.COUNTED_WORK_TRIP,
        "floors.settled": pb.SETTLED_BY_JOB,
        "surge.emergency_caps.end_time": None,
        "capacities.vehicle_type": FULL.capacities[0].vehicle_type,
        "work.costs.vehicle_type": FULL.work.costs[0].vehicle_type,
        "expenses.kind": FULL.expenses[0].kind,
        # Each of these times must leave room for the next one.
        "matching.scheduling.offer_ahead": 24 * HOUR_NS,
        "matching.scheduling.confirm_before": 4 * HOUR_NS,
        "matching.scheduling.time_to_answer": HOUR_NS,
        "matching.scheduling.time_to_confirm": HOUR_NS,
        "matching.lead_time": HOUR_NS,
    }
    return [(path, wanted[path.name]) for path in PATHS if path.name in wanted]


@costly()
@given(picked=st.lists(st.sampled_from(CHANGES), min_size=1, max_size=12))
def test_some_values_at_the_ends_of_their_bounds(picked) -> None:
    chosen = _checked(picked)
    assume(chosen is not None)
    Day(chosen).live()


@costly()
@given(picked=st.lists(st.sampled_from(CHANGES), max_size=8), then=st.lists(st.sampled_from(CHANGES), max_size=8))
def test_a_market_continues_after_any_change_of_policy(picked, then) -> None:
    before = _checked(picked)
    after = _checked(then)
    assume(before is not None)
    assume(after is not None)
    Day(before).live(after)


# Values that earlier versions accepted and this one refuses. Old logs contain them, and they stay in force.
EARLIER: list[tuple[str, tuple[float | None, ...]]] = [
    ("ratings.half_life", (None, 0.0, -1.0, 1e-9, 1e15)),
    ("surge.tick", (None,)),
    ("surge.half_life", (1e-9,)),
    ("matching.batch_window", (None,)),
    ("matching.max_reach", (1e-9,)),
    ("matching.solve_limit", (1e-9,)),
    ("offers.time_to_answer", (None,)),
    ("jobs.max_wait", (None, 1e-9)),
    ("jobs.quote_validity", (None, 1e-9)),
    ("jobs.memory", (None,)),
    ("jobs.tip_window", (1e-9,)),
    ("ratings.window", (1e-9,)),
    ("reviews.answer_within", (1e-9,)),
    ("nudges.valid_for", (1e-9,)),
]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("name", "seconds"), [(name, seconds) for name, values in EARLIER for seconds in values], ids=str
)
def test_a_market_continues_with_values_that_earlier_versions_accepted(name: str, seconds: float | None) -> None:
    chosen = pb.Policy()
    chosen.CopyFrom(FULL)
    *parents, field = name.split(".")
    part: Any = chosen
    for parent in parents:
        part = getattr(part, parent)
    part.ClearField(field)
    if seconds is not None:
        whole = int(seconds)
        getattr(part, field).seconds = whole
        getattr(part, field).nanos = round((seconds - whole) * 1e9)
        getattr(part, field).SetInParent()
    day = Day(chosen)
    day.live()
    assert Market.replay(day.harness.log).sequence == len(day.harness.log)
