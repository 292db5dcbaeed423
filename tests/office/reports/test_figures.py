"""No distribution describes fewer than ten people, and the notice measures what decided real offers."""

import json
from collections.abc import Iterator
from datetime import date
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.commands import Command
from dispatcher.core.times import timestamp
from gig.v1 import pb
from office.reports.evidence import Person
from office.reports.figures import group_people
from office.reports.files import render_file
from office.reports.request import ReportKind
from tests.office.reports.markets import Calendar, busy_log, report
from tests.sizes import Size, costly
from tests.support.kit import intervention, north


@given(st.lists(st.integers(1, 25), max_size=6))
def test_groups_have_ten_people_and_leave_nobody_over(sizes: list[int]) -> None:
    people = [Person(first_day=date.min, status=str(label)) for label, size in enumerate(sizes) for _ in range(size)]
    groups = group_people(people, lambda person: person.status)
    assert all(len(members) >= 10 and {one.status for one in members} == set(labels) for labels, members in groups)
    assert sum(len(members) for _, members in groups) == (len(people) if len(people) >= 10 else 0)
    if min(sizes, default=0) >= 10:
        assert len(groups) == len(sizes)


def groups_in(data: Any) -> Iterator[dict[str, Any]]:
    """Yield everything in some JSON that describes a group or a distribution."""
    if isinstance(data, dict) and ("labels" in data or "median" in data):
        yield data
    children = list(data.values()) if isinstance(data, dict) else data
    if isinstance(children, list):
        for inner in children:
            yield from groups_in(inner)


@costly()
@given(
    st.lists(
        st.tuples(st.integers(1, 12), st.sampled_from(["EMPLOYEE", "MEMBER"]), st.sampled_from([1, 1, 0])),
        min_size=1,
        max_size=3,
    )
)
def test_a_public_document_describes_no_group_of_fewer_than_ten(crews) -> None:
    market = Calendar()
    for day, (size, status, jobs) in enumerate(crews, 15):
        names = [f"rider-{day}-{number}" for number in range(size)]
        for name in names:
            market.employ(name, status)
        market.shift(f"2023-11-{day}T06:00", f"2023-11-{day}T{day}:00", *names, jobs=jobs)
    earners = sum(size * jobs for size, _, jobs in crews)
    for kind in ReportKind:
        content = render_file(report(market.log, kind, public=True), "json", "en")
        groups = list(groups_in(json.loads(content)["figures"]))
        assert all(group["people"] >= 10 for group in groups)
        assert bool(groups) == (kind is not ReportKind.NOTICE and earners >= 10)
        assert (b"Pay breakdown" in content) == (kind is not ReportKind.AUTHORITY and earners >= 10)
        assert b"rider-" not in content


def test_only_the_operator_reads_the_outcomes_and_times_of_a_few_contests_and_reviewers(size: Size) -> None:
    full, public = (report(busy_log(size), public=public).figures for public in (False, True))
    assert full.counts["replies"]["us"]
    assert (full.withheld, public.withheld, public.counts["replies"]) == ([], ["replies", "reviews"], {})
    assert public.counts["contests"] == {"score/opened": full.counts["contests"]["score/opened"]}
    assert (bool(full.counts["reviews"]), public.counts["reviews"]) == (True, {})


@costly()
@given(st.integers(1, 12))
def test_no_public_pay_line_is_that_of_a_few_people_and_the_lines_still_add_up(adjusted: int) -> None:
    market = Calendar()
    names = [f"rider-{number}" for number in range(12)]
    market.shift("2023-11-15T06:00", "2023-11-15T18:00", *names, jobs=1)
    for name in names[:adjusted]:
        market.do(
            intervention("adjust_pay", name, operator_id="olu", reason="a long wait", adjustment={"minor_units": 7})
        )
    full, public = (report(market.log, public=public).figures.counts["pay"] for public in (False, True))
    assert full["adjustment"] == 7 * adjusted
    assert (7 * adjusted in public.values()) == (adjusted >= 10)
    assert sum(public.values()) == sum(full.values())
    assert report(market.log, ReportKind.NOTICE).figures.pay == public


def test_a_small_market_says_so_and_gives_an_authority_the_totals() -> None:
    market = Calendar()
    market.employ("bo", "EMPLOYEE")
    market.shift("2023-11-15T08:00", "2023-11-15T20:00", "bo", jobs=2)
    market.shift("2023-11-21T08:00", "2023-11-21T18:00", "bo")
    market.shift("2023-11-22T08:00", "2023-11-22T10:00", "cy")
    pay = sum(event.job_placed.job.pay.total.minor_units for event in market.log)
    small = report(market.log, ReportKind.AUTHORITY)
    total = small.figures.total
    counts = small.figures.head_counts
    assert (total.people, total.mean_days, total.weekly_hours, total.mean_income) == (2, 4, 8, pay / 2)
    assert [(count.labels, count.people) for count in counts["status"]] == [(["employee"], 1), (["not_stated"], 1)]
    assert [(count.labels, count.people) for count in counts["activity"]] == [(["activity_0"], 1), (["activity_1"], 1)]
    assert not any(small.figures.groups.values())
    assert b"Fewer than ten people completed a job" in render_file(small, "html", "en")


def one_offer(idle_weight: float, solver: int = pb.SOLVER_UNSPECIFIED) -> Calendar:
    """Return a market with one offer: to a near courier, or to one who is a little further and has waited an hour."""
    market = Calendar()
    market.policy.matching.weights.CopyFrom(pb.CostWeights(pickup_time=1, courier_waiting=idle_weight))
    market.policy.matching.solver = solver or market.policy.matching.solver
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.at("2023-11-15T08:00")
    market.online("patient", north(400))
    market.at("2023-11-15T08:10")
    market.online("near", north(100))
    for number in range(8):
        market.online(f"walker-{number}", vehicle_type=pb.VEHICLE_TYPE_FOOT)
    market.at("2023-11-15T08:10:01")
    market.place()
    market.round()
    return market


@pytest.mark.parametrize(("weight", "first"), [(0.001, "pickup_time"), (0.5, "courier_waiting")])
def test_the_importance_of_a_parameter_comes_from_real_offers_and_not_from_its_weight(weight, first) -> None:
    figures = report(one_offer(weight).log, ReportKind.NOTICE).figures
    assert [(term.name, term.decisive) for term in figures.terms if term.decisive] == [(first, 1)]
    assert figures.terms[0].name == first
    assert sum(term.share for term in figures.terms) == pytest.approx(1)
    assert figures.filters == {"capacity": 8}


def test_no_importance_is_claimed_for_a_solver_that_ignores_the_parameters_or_for_earlier_weights() -> None:
    assert report(one_offer(0.5, pb.SOLVER_GREEDY_NEAREST).log, ReportKind.NOTICE).figures.terms == []
    market = one_offer(0.5)
    market.policy.notice.contact = "Desk 3"
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    assert report(market.log, ReportKind.NOTICE).figures.terms
    market.policy.matching.weights.pickup_time = 2
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    assert b"could not be measured" in render_file(report(market.log, ReportKind.NOTICE), "html", "en")


def test_the_notice_names_the_contact_and_an_announced_change_until_it_takes_effect() -> None:
    market = Calendar()
    market.policy.notice.contact = "Desk <b>3</b>"
    market.do(Command(pb.SetPolicyRequest(policy=market.policy, operator_id="olu")))
    market.policy.pays[0].base = 777
    market.do(
        Command(
            pb.SetPolicyRequest(
                policy=market.policy, operator_id="olu", effective_time=timestamp(market.now + 86_400 * 10**6)
            )
        )
    )
    before = render_file(report(market.log, ReportKind.NOTICE), "html", "en").decode()
    market.wait(86_401)
    after = render_file(report(market.log, ReportKind.NOTICE), "html", "en").decode()
    assert "contact: Desk &lt;b&gt;3" in before
    assert before.index("takes effect on Nov 15, 2023") < before.index("$7.77")
    assert "$7.77" in after
    assert "policy takes effect" not in after
