"""Scores that are updated rating by rating equal scores that are computed from all ratings."""

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ratings.book import RatingBook, ScoreRules
from ratings.standing import NO_CONDUCT, Level, StandingCause, StandingRule, find_breaches
from tests.support.slow_book import SlowBook

RULES = st.builds(
    ScoreRules,
    half_life_s=st.none() | st.floats(60.0, 1e7),
    prior_weight=st.floats(0.1, 50.0),
    prior_mean=st.floats(1.0, 5.0),
    market_weight=st.floats(0.1, 100.0),
    leniency_weight=st.sampled_from([0.0, 1.0, 5.0]),
    leniency_limit=st.floats(0.0, 2.0),
)
# who is rated, by whom, stars, seconds since the one before
GIVEN = st.lists(
    st.tuples(st.sampled_from("abc"), st.sampled_from("xyz"), st.integers(1, 5), st.floats(0.0, 1e5)), max_size=40
)


def add(book: RatingBook, person: str, rater: str, stars: int, at_s: float, rules: ScoreRules) -> float:
    """Add a rating, and return the stars that count."""
    counted = book.counted_stars(rater, stars, rules)
    book.add(person, rater, stars, counted, at_s, rules)
    return counted


@given(RULES, GIVEN)
def test_no_rating_loses_stars_and_five_stars_lower_no_score(rules, given_) -> None:
    book = RatingBook()
    now = 1.7e9
    for person, rater, stars, pause in given_:
        now += pause
        assert add(book, person, rater, stars, now, rules) >= stars

        before = {other: book.score(other, now, rules) for other in "abc"}
        add(book, person, rater, 5, now, rules)
        assert all(book.score(other, now, rules) >= before[other] - 1e-12 for other in "abc")


@pytest.mark.parametrize(
    ("star_shares", "expected"), [((3, 3, 7, 17, 70), range(2)), ((12, 10, 15, 20, 43), range(95, 101))]
)
def test_of_100_couriers_a_rule_finds_hardly_any_with_good_work_and_most_with_poor_work(star_shares, expected) -> None:
    rules = ScoreRules(prior_mean=4.5, market_weight=1e6)
    watch = StandingRule("low", StandingCause.SCORE_BELOW, 4.2, 20, Level.WATCH)
    rng = random.Random(1)
    book = RatingBook()

    found = set()
    for courier in map(str, range(100)):
        for count, stars in enumerate(rng.choices(range(1, 6), star_shares, k=120), start=1):
            add(book, courier, "rater", stars, 0, rules)
            if find_breaches([watch], book.score(courier, 0, rules), book.margin(courier, 0, rules), count, NO_CONDUCT):
                found.add(courier)
    assert len(found) in expected


@given(RULES, GIVEN, st.floats(0.0, 1e6))
def test_adding_ratings_one_by_one_equals_computing_from_all(rules, given_, later) -> None:
    book = RatingBook()
    slow = SlowBook(rules)
    now = 1.7e9
    for person, rater, stars, pause in given_:
        now += pause
        add(book, person, rater, stars, now, rules)
        slow.add(person, rater, stars, now)
    for person in "abc":
        assert book.score(person, now + later, rules) == pytest.approx(slow.score(person, now + later), rel=1e-6)
        assert 1.0 <= book.score(person, now + later, rules) <= 5.0 + 1e-9
    assert book.market_mean(rules) == pytest.approx(slow.mean())
    for rater in "xyz":
        assert book.leniency(rater, rules) == pytest.approx(slow.leniency(rater), abs=1e-9)


@given(RULES, GIVEN, st.data())
def test_removing_a_rating_does_not_change_the_scores_of_others(rules, given_, data) -> None:
    """Putting the rating back restores every score."""
    book = RatingBook()
    now = 1.7e9
    rows = []
    for person, rater, stars, pause in given_:
        now += pause
        rows.append((person, add(book, person, rater, stars, now, rules), now))
    if not rows:
        return

    before = {person: book.score(person, now, rules) for person in "abc"}
    person, counted, at = data.draw(st.sampled_from(rows))
    book.remove(person, counted, at, rules)

    left = list(rows)
    left.remove((person, counted, at))
    half_life = rules.half_life_s
    own = [(c, 1.0 if half_life is None else 2.0 ** (-(now - t) / half_life)) for p, c, t in left if p == person]
    mean = (rules.market_weight * rules.prior_mean + sum(row[1] for row in left)) / (rules.market_weight + len(left))
    top = rules.prior_weight * mean + sum(c * w for c, w in own)
    expected = top / (rules.prior_weight + sum(w for _, w in own))
    assert book.score(person, now, rules) == pytest.approx(expected, rel=1e-6)

    book.restore(person, counted, at, rules)
    assert {p: book.score(p, now, rules) for p in "abc"} == pytest.approx(before, rel=1e-6)


def test_without_ratings_a_score_is_the_markets_mean_and_a_rating_counts_half_after_the_half_life() -> None:
    rules = ScoreRules(half_life_s=100.0, prior_weight=1.0, prior_mean=4.0, market_weight=0.0)
    book = RatingBook()
    assert book.score("new", 0.0, rules) == 4.0
    add(book, "a", "x", 1, 0.0, rules)
    add(book, "b", "x", 5, 0.0, rules)
    assert book.score("new", 0.0, rules) == 3.0
    assert book.score("a", 0.0, rules) == (1 * 3.0 + 1.0) / 2
    assert book.score("a", 100.0, rules) == (1 * 3.0 + 0.5 * 1.0) / 1.5


def test_only_the_stars_of_harsh_raters_are_corrected() -> None:
    rules = ScoreRules(prior_weight=5.0, prior_mean=4.0, leniency_weight=2.0, leniency_limit=1.5)
    book = RatingBook()
    for number in range(30):
        add(book, f"person-{number}", "harsh", 2, 0.0, rules)
        add(book, f"person-{number}", "kind", 5, 0.0, rules)
    assert book.counted_stars("harsh", 2, rules) > 3.0
    assert book.counted_stars("kind", 4, rules) == 4.0
    assert book.counted_stars("stranger", 2, rules) == 2.0


def test_an_excluded_rating_changes_no_score() -> None:
    rules = ScoreRules()
    book = RatingBook()
    add(book, "a", "x", 5, 0.0, rules)
    before = book.score("a", 0.0, rules), book.market_mean(rules), book.leniency("x", rules)
    book.exclude("a")
    assert (book.score("a", 0.0, rules), book.market_mean(rules), book.leniency("x", rules)) == before
    assert book.rated["a"].excluded == 1


EXTREME = st.builds(
    ScoreRules,
    half_life_s=st.none() | st.sampled_from([3600.0, 3601.5, 315_360_000.0]),
    prior_weight=st.sampled_from([0.0, 5e-324, 1e-300, 1000.0]),
    prior_mean=st.sampled_from([1.0, 5.0]),
    market_weight=st.sampled_from([0.0, 5e-324, 1e-300, 1_000_000.0]),
    leniency_weight=st.sampled_from([0.0, 5e-324, 1000.0]),
    leniency_limit=st.sampled_from([0.0, 5e-324, 4.0]),
)


@given(
    EXTREME,
    st.lists(st.tuples(st.sampled_from("ab"), st.integers(1, 5), st.sampled_from([0.0, 1.0, 3e5, 2e8])), max_size=8),
    st.data(),
)
def test_scores_stay_from_one_to_five_stars_with_any_rules(rules, given_, data) -> None:
    """This also holds for ratings that are removed and put back years later."""
    book = RatingBook()
    now = 1.7e9
    counted = []
    for person, stars, pause in given_:
        now += pause
        counted.append((person, add(book, person, "rater", stars, now, rules), now))
    for person, stars, at in data.draw(st.permutations(counted)):
        book.remove(person, stars, at, rules)
        assert 1 <= book.score(person, now, rules) <= 5
    for person, stars, at in data.draw(st.permutations(counted)):
        book.restore(person, stars, at, rules)
        assert 1 <= book.score(person, now, rules) <= 5
