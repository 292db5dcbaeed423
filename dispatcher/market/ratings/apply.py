"""Apply rating and account standing events to the market state."""

from dataclasses import replace

from dispatcher.core.times import SECOND, released_us, timestamp_us
from dispatcher.market.shared.conduct import record_conduct
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.standing import Account
from gig.v1 import pb
from ratings.standing import Conduct, Level

Event = pb.Event
# A rating with no exclusion cause counts towards the score.
COUNTS = pb.EXCLUSION_CAUSE_UNSPECIFIED


def rating_hidden(state: MarketState, event: Event) -> None:
    state.ratings.hide(event.rating_hidden)
    state.push_rating_release(event.rating_hidden)


def job_rated(state: MarketState, event: Event) -> None:
    rating = event.job_rated.rating
    state.ratings.given[rating.job_id, rating.rater] = (rating.HasField("release_time"), state.time_us)
    state.ratings.hidden.pop(rating.job_id, None)

    book = state.ratings.get_book_by_rater(rating.rater)
    if rating.cause == COUNTS:
        now_s = state.time_us / SECOND
        book.add(
            rating.rated_id, rating.rater_id, rating.stars, rating.counted_stars, now_s, state.parameters.score_rules
        )
    else:
        book.exclude(rating.rated_id)

    if rating.rater == pb.ACTOR_CLIENT and not rating.is_job_unfinished:
        if rating.cause == pb.EXCLUSION_CAUSE_SAFETY_REPORT:
            record_conduct(state, rating.rated_id, safety_reports=1.0)
        else:
            record_conduct(state, rating.rated_id)


def rating_revised(state: MarketState, event: Event) -> None:
    rating = event.rating_revised.rating
    book = state.ratings.get_book_by_rater(rating.rater)
    rated_at_s = released_us(rating) / SECOND
    if rating.cause == COUNTS:
        book.restore(rating.rated_id, rating.counted_stars, rated_at_s, state.parameters.score_rules)
    else:
        book.remove(rating.rated_id, rating.counted_stars, rated_at_s, state.parameters.score_rules)

    if rating.rater == pb.ACTOR_CLIENT:
        record_conduct(state, rating.rated_id)


def standing_changed(state: MarketState, event: Event) -> None:
    body = event.standing_changed
    change = body.change
    state.standing.findings.pop(change.person_id, None)

    old_account = state.standing.account(change.person_id)
    account = Account(
        level=Level(change.after),
        since_us=state.time_us,
        change=change,
        decision_id=body.decision_id,
        contest_by_us=timestamp_us(body.contest_by_time),
        conduct=old_account.conduct,
        ratings_judged=old_account.ratings_judged,
    )

    if change.decided_by and change.after != pb.STANDING_LEVEL_UNDER_REVIEW:
        # A human decision covers the account's history so far, so reset the counters that the rules use.
        totals = state.ratings.of_couriers.rated.get(change.person_id)
        judged_count = totals.ratings if totals is not None else 0
        account = replace(account, conduct=Conduct(as_of_s=state.time_us / SECOND), ratings_judged=judged_count)
    state.standing.accounts[change.person_id] = account
