"""Two edits of one policy are merged, and none undoes the other in silence."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.market import queries
from dispatcher.policy.merging import find_undone_changes, merge_policies, write_changes
from gig.v1.oversight_service_pb2 import SetPolicyRequest
from gig.v1.policy_pb2 import Policy
from tests.support.kit import MarketHarness

FILE = """\
# Our prices.
extends = "delivery"
remove = ["work"]
fares = [{ kind = "JOB_KIND_DELIVERY", base = 600, per_km = 100 }]  # agreed in May
pays = [{ kind = "JOB_KIND_DELIVERY", base = 400 }]

[employment]
hourly_wage = 1500  # gross
"""
BASE = policy.parse(FILE, "policy.toml")
# Edits of different parameters, each as a change of the file's text.
EDITS = (
    ("base = 600", "base = 650"),
    (", per_km = 100", ""),
    (" }]", ", distance_bands = [{ from_metres = 5000, amount = 200 }] }]"),
    (
        "fares = [",
        'fares = [{ kind = "JOB_KIND_DELIVERY", name = "night", from_hour = "22:00", until_hour = "06:00" }, ',
    ),
    ("hourly_wage = 1500", "hourly_wage = 1600"),
    ('["work"', '["work", "jobs.tip_window"'),
    ("extends =", 'office_phone = "+423 230 00 00"\nextends ='),
    ("# gross\n", '# gross\n[offers]\ntime_to_answer = "45s"\n'),
)


def edit(edits: list[tuple[str, str]]) -> str:
    text = FILE
    for old, new in edits:
        text = text.replace(old, new, 1)
    return text


def load(edits: list[tuple[str, str]]) -> Policy:
    return policy.parse(edit(edits), "policy.toml")


@given(authors=st.tuples(*[st.sampled_from(("nobody", "file", "desk", "both"))] * len(EDITS)))
def test_an_updated_file_has_the_edits_of_both_and_its_comments(authors: tuple[str, ...]) -> None:
    def made_by(*names: str) -> list[tuple[str, str]]:
        return [change for change, author in zip(EDITS, authors, strict=True) if author in names]

    ours = load(made_by("file", "both"))
    theirs = load(made_by("desk", "both"))
    assert bool(find_undone_changes(BASE, ours, theirs)) == ("desk" in authors)

    text = write_changes(edit(made_by("file", "both")), ours, merge_policies(BASE, ours, theirs))
    assert policy.parse(text, "policy.toml") == load(made_by("file", "desk", "both"))
    assert all(comment in text for comment in ("# Our prices.", "# agreed in May", "# gross"))


def test_if_both_have_changed_a_parameter_it_is_shown_and_a_merge_keeps_ours() -> None:
    ours = load([("base = 600", "base = 700")])
    theirs = load([("base = 600", "base = 650")])
    assert [row[:3] for row in find_undone_changes(BASE, ours, theirs)] == [("fares[0].base", "$6.50", "$7.00")]
    assert merge_policies(BASE, ours, theirs) == ours


@pytest.mark.parametrize("notice_s", [0, 86_400])
def test_the_market_refuses_an_edit_that_would_undo_one_that_its_author_has_not_seen(notice_s: int) -> None:
    harness = MarketHarness(policy.apply_changes(BASE, f'notice_period = "{notice_s}s"'))
    seen = queries.policy(harness.market)
    first = policy.apply_changes(seen, "employment.hourly_wage = 1600")
    second = policy.apply_changes(seen, "tax_basis_points = 810")
    requests = [SetPolicyRequest(operator_id="olu", policy=edited, based_on=seen) for edited in (first, second)]

    harness.do(Command(requests[0]))
    with pytest.raises(WrongState, match=r"employment\.hourly_wage to \$16\.00"):
        harness.do(Command(requests[1]))
