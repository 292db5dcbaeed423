"""A replay repeats the quotes, ratings, contests and reviews of a log."""

from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pyarrow as pa
import pytest

from dispatcher import policy as policies
from dispatcher.core.times import SECOND
from dispatcher.log.files import open_log, write_event
from dispatcher.market import Market
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from load_tests.simulation import busy_market
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.outcome import Record, evaluate_measures
from load_tests.traces.actions import Action, Contest, Opinion, Quote, ReviewRequest, build_actions_table, parse_actions
from load_tests.traces.errors import TraceError
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace, open_trace, read_trace
from load_tests.traces.source import ReadOptions
from load_tests.traces.writing import write_trace
from tests.support.days import replayed
from tests.support.logs import violations

SMALL = generate_day(4, 6, seed=5, hours=(12, 13))
FIRST = SMALL.requests.to_pylist()[0]
FIRST_US = round(FIRST["request_time"].timestamp() * SECOND)
ENDS = {name: value for name, value in FIRST.items() if name.endswith("itude")}


def written(events: list[pb.Event], path: Path) -> Path:
    with open_log(path, "wb") as file:
        for event in events:
            write_event(file, event)
    return path


def replay_of(trace: Trace, policy: str = "plain") -> tuple[list[pb.Event], Record, dict[str, int]]:
    events, record, replay = replayed(trace, policies.load(policy), settings.load("fixed"))
    assert list(violations(events)) == []
    return events, record, replay.refused


def small_with(*actions: Action) -> Trace:
    return replace(SMALL, actions=build_actions_table(actions))


def bodies(events: list[pb.Event]) -> Counter[str]:
    return Counter(event.WhichOneof("body") for event in events)


@pytest.fixture(scope="module")
def quarrels() -> list[pb.Event]:
    """The log of a market with many bad ratings, all of them contested."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(busy_market, "STAR_SHARES", (0.5, 0.2, 0.0, 0.0, 0.3))
        patch.setattr(busy_market, "CONTEST_SHARE", 1.0)
        return busy_market.BusyMarket(couriers=20, jobs_an_hour=50, hours=1.2, seed=5).run()


@pytest.fixture(scope="module")
def quarrels_file(quarrels: list[pb.Event], tmp_path_factory: pytest.TempPathFactory) -> Path:
    return written(quarrels, tmp_path_factory.mktemp("quarrels") / "day.log")


def test_measures_of_reviews_have_the_values_of_the_log(
    quarrels: list[pb.Event], quarrels_file: Path, tmp_path: Path
) -> None:
    write_trace(open_trace(quarrels_file), tmp_path / "day")
    events, record, _ = replay_of(read_trace(tmp_path / "day"), "city")
    for body in ("job_quoted", "review_opinion_given", "review_decided"):
        assert bodies(events)[body] == bodies(quarrels)[body] > 0
    # The replay also releases the ratings that are still hidden at the end of the log.
    hidden = Market.replay(quarrels).snapshot().hidden_ratings
    assert bodies(events)["job_rated"] == bodies(quarrels)["job_rated"] + len(hidden)

    before = evaluate_measures(compute_reading(quarrels))
    after = evaluate_measures(record.reading())
    for name in ("Reversal rate: rate", "Review work: seconds", "Reviewer agreement", "Meaningful reviews"):
        assert before[name][1] is not None
        assert after[name][1] == pytest.approx(before[name][1])


def test_a_time_range_leaves_out_other_actions_but_no_rating(quarrels_file: Path) -> None:
    trace = read_trace(quarrels_file, ReadOptions(since=datetime(2100, 1, 1, tzinfo=UTC)))
    assert set(trace.actions["action"].to_pylist()) == {"rating"}


def quote(about: str, before_s: int) -> Quote:
    time = FIRST_US - before_s * SECOND
    return Quote(time=time, about=about, person_id=FIRST["client_id"], kind="ride", persons=0, **ENDS)


def test_a_quote_that_nobody_accepts_is_no_request() -> None:
    events, record, _ = replay_of(small_with(quote("only-asked", 10)))
    assert bodies(events)["job_quoted"] == 1
    assert record.service()["requests"] == SMALL.requests.num_rows
    assert record.service()["expired_share"] == 0


@pytest.mark.sampled
@pytest.mark.parametrize(("before_s", "quoted"), [(0, True), (299, True), (300, False)])
def test_a_client_accepts_a_quote_unless_it_would_expire(before_s: int, quoted: bool) -> None:
    events, _, refused = replay_of(small_with(quote(FIRST["request_id"], before_s)))
    first = next(event.job_placed.job for event in events if event.HasField("job_placed"))
    assert (first.job_id, first.HasField("quote_expire_time"), refused) == (FIRST["request_id"], quoted, {})


def test_a_contest_waits_for_its_decision_and_comes_from_the_courier_of_the_replay() -> None:
    contest = Contest(time=FIRST_US - 1, about=FIRST["request_id"], person_id="other", role="courier", kind="price")
    events, record, refused = replay_of(small_with(contest))
    review = next(event.review_opened.review for event in events if event.HasField("review_opened"))
    job = next(job for job in record.jobs().to_pylist() if job["job_id"] == FIRST["request_id"])
    assert (review.subject_id, review.job_id, refused) == (job["courier_id"], job["job_id"], {})


def test_a_contest_without_its_decision_is_counted() -> None:
    contest = Contest(time=FIRST_US, about=FIRST["request_id"], person_id="other", role="courier", kind="flag")
    assert replay_of(small_with(contest))[2] == {"recorded contests": 1}


def test_a_reviewer_decides_the_reviews_that_an_operator_asks_for_one_after_the_other(tmp_path: Path) -> None:
    people = sorted(set(SMALL.shifts["courier_id"].to_pylist()))[:2]
    requests = [ReviewRequest(time=FIRST_US, about=person, person_id="olga") for person in people]
    opinions = [
        Opinion(
            time=FIRST_US + 90 * SECOND,
            about=person,
            person_id="ria",
            role="courier",
            kind="standing",
            review_id=person,
            review_kind="standing",
            opinions_needed=1,
            outcome="upheld",
            level="watch",
            compensation_minor=0,
            spent_us=60 * SECOND,
            reason_length=20,
        )
        for person in people
    ]

    events, record, refused = replay_of(small_with(*requests, *opinions))
    assert (evaluate_measures(record.reading())["Standing: watch"][1], refused) == (2, {})

    again = parse_actions(read_trace(written(events, tmp_path / "day.log")).actions)
    assert again[:2] == requests
    assert [opinion.time - FIRST_US for opinion in again[2:]] == [90 * SECOND, 150 * SECOND]


def test_an_invalid_action_is_named_with_its_row_and_column() -> None:
    table = build_actions_table([quote("job", 1)])
    table = table.set_column(table.schema.get_field_index("kind"), "kind", pa.array(["flight"]))
    with pytest.raises(TraceError, match="actions, row 1: kind: "):
        parse_actions(table)
