"""Two edits of one policy are merged, and none undoes the other in silence."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.market import queries
from dispatcher.policy.merging import find_base, find_conflicts, find_undone_changes, merge_policies, write_changes
from gig.v1 import pb
from tests.sizes import costly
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


def load(edits: list[tuple[str, str]]) -> pb.Policy:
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


def update(history: list[pb.PolicyPublication], ours: pb.Policy, path: str = "here") -> tuple[pb.Policy, set[str]]:
    """Return the merged policy and the parameters in conflict."""
    latest = history[-1].policy
    merged = merge_policies(history[find_base(history, path)].policy, ours, latest)
    return merged, {row[0] for row in find_conflicts(history, path, merged, latest, has_gaps=False)}


PARAMETERS = ("tax_basis_points", "employment.hourly_wage", "fares[0].base")
VALUES = st.tuples(*[st.sampled_from((600, 700, 800))] * len(PARAMETERS))


def with_values(values: tuple[int, ...]) -> pb.Policy:
    edited = copy_message(BASE)
    edited.tax_basis_points, edited.employment.hourly_wage, edited.fares[0].base = values
    return edited


def to_history(publications: list[tuple[str, tuple[int, ...]]]) -> list[pb.PolicyPublication]:
    return [pb.PolicyPublication(file_id=path, policy=with_values(values)) for path, values in publications]


@costly()
@given(base=VALUES, ours=VALUES, theirs=VALUES, is_published=st.booleans())
def test_an_update_is_a_three_way_merge_of_each_parameter(base, ours, theirs, is_published) -> None:
    merged, conflicts = update(
        to_history([("", base), *[("here", base)] * is_published, ("", theirs)]), with_values(ours)
    )

    rows = list(zip(base, ours, theirs, strict=True))
    assert conflicts == {name for name, row in zip(PARAMETERS, rows, strict=True) if len(set(row)) == 3}
    assert merged == with_values(tuple(their if our == old else our for old, our, their in rows))


@costly()
@given(
    first=VALUES,
    later=st.lists(st.tuples(st.sampled_from(("", "elsewhere")), VALUES), min_size=1, max_size=3),
    ours=VALUES,
)
@example(first=(600,) * 3, later=[("elsewhere", (700,) * 3), ("", (600,) * 3)], ours=(700,) * 3)
def test_a_file_at_a_new_path_silently_replaces_only_values_that_nobody_has_changed(first, later, ours) -> None:
    merged, conflicts = update(to_history([("", first), *later]), with_values(ours))

    for index, name in enumerate(PARAMETERS):
        past = [first[index], *(values[index] for _, values in later)]
        is_edit = ours[index] not in (first[index], past[-1])
        assert (name in conflicts) == (is_edit and len(set(past)) > 1)
    assert merged == with_values(
        tuple(new if our == old else our for old, our, new in zip(first, ours, later[-1][1], strict=True))
    )


@pytest.mark.parametrize(
    ("publications", "ours", "is_conflict"),
    [
        pytest.param([("here", 700), ("", 800), ("", 700)], 900, False, id="the desk has reverted its edit"),
        pytest.param([("here", 700), ("", 800), ("here", 800)], 900, False, id="an edit after an update"),
        pytest.param([("here", 700), ("", 800), ("here", 800)], 700, True, id="an old copy is restored"),
        pytest.param([("here", 700), ("here", 800)], 700, False, id="the file reverts its own edit"),
        pytest.param([("here", 700), ("elsewhere", 800), ("", 700)], 900, True, id="moved away and back"),
    ],
)
def test_a_known_path_is_trusted_only_as_far_as_the_history_allows(publications, ours, is_conflict) -> None:
    history = to_history([(path, (600, 600, fare)) for path, fare in [("", 600), *publications]])
    assert update(history, with_values((600, 600, ours)))[1] == ({"fares[0].base"} if is_conflict else set())


@costly()
@given(fares=st.lists(st.integers(601, 999), min_size=2, max_size=5, unique=True))
@example(fares=[700, 800, 900])
def test_an_old_copy_conflicts_however_often_the_desk_has_changed_the_value_since(fares) -> None:
    publications = [("", 600), ("here", fares[0]), *(("", fare) for fare in fares[1:]), ("here", fares[-1])]
    history = to_history([(path, (600, 600, fare)) for path, fare in publications])
    for fare in fares[:-1]:
        assert update(history, with_values((600, 700, fare)))[1] == {"fares[0].base"}


def with_fares(rows: dict[str, int]) -> pb.Policy:
    edited = copy_message(BASE)
    del edited.fares[:]
    for name, amount in rows.items():
        edited.fares.add(kind="JOB_KIND_DELIVERY", name=name, base=amount)
    return edited


FARES = st.lists(st.tuples(st.sampled_from("abcd"), st.sampled_from((600, 700, 800))), min_size=1).map(dict)


@costly()
@given(base=FARES, ours=FARES, theirs=FARES)
@example(base={"a": 600}, ours={"b": 600, "a": 600}, theirs={"c": 600, "a": 600})
@example(base={"a": 600, "b": 600}, ours={"a": 600, "c": 600, "b": 700}, theirs={"b": 600, "a": 600})
def test_rows_are_merged_by_their_keys_and_keep_the_order_that_the_desk_chose(base, ours, theirs) -> None:
    history = [pb.PolicyPublication(policy=with_fares(rows)) for rows in (base, theirs)]
    merged, conflicts = update(history, with_fares(ours))

    def has_moved(rows: dict[str, int]) -> bool:
        return [name for name in rows if name in base] != [name for name in base if name in rows]

    amounts = {name: (base.get(name), ours.get(name), theirs.get(name)) for name in "abcd"}
    if any(len(set(row)) == 3 for row in amounts.values()):
        assert conflicts
        return

    expected = {name: their if our == old else our for name, (old, our, their) in amounts.items()}
    result = {fare.name: fare.base for fare in merged.fares}
    assert result == {name: amount for name, amount in expected.items() if amount}
    if result and not has_moved(ours):  # deleting the last row is a conflict, as a policy needs a fare
        assert not conflicts
        assert [name for name in result if name in theirs] == [name for name in theirs if name in result]


def test_another_travel_model_conflicts_with_an_edit_of_the_old_one() -> None:
    edited = policy.apply_changes(BASE, "travel.straight_line.circuity = 1.5")
    replaced = copy_message(BASE)
    replaced.travel.roads.speed_factors.append(0.9)
    for ours, theirs in ((edited, replaced), (replaced, edited)):
        assert update([pb.PolicyPublication(policy=BASE), pb.PolicyPublication(policy=theirs)], ours)[1]


@pytest.mark.parametrize("notice_s", [0, 86_400])
def test_the_market_refuses_an_edit_that_would_undo_one_that_its_author_has_not_seen(notice_s: int) -> None:
    harness = MarketHarness(policy.apply_changes(BASE, f'notice_period = "{notice_s}s"'))
    seen = queries.policy(harness.market)
    first = policy.apply_changes(seen, "employment.hourly_wage = 1600")
    second = policy.apply_changes(seen, "tax_basis_points = 810")
    requests = [pb.SetPolicyRequest(operator_id="olu", policy=edited, based_on=seen) for edited in (first, second)]

    harness.do(Command(requests[0]))
    with pytest.raises(WrongState, match=r"employment\.hourly_wage to \$16\.00"):
        harness.do(Command(requests[1]))


@pytest.mark.parametrize("name", policy.preset_names())
def test_defaults_are_not_mistaken_for_changes_by_someone_else(name: str) -> None:
    base = policy.load(name)
    ours = copy_message(base)
    ours.matching.scheduling.offer_ahead.FromSeconds(1200)  # implies other defaults
    assert find_undone_changes(base, ours, base) == []
