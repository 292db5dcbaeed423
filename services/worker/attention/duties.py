"""Find reviews near their deadline, and a market that runs no matching rounds."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.formatting import duration_text, moment_text, plural
from dispatcher.market import queries
from dispatcher.times import SECOND, micros, span, timestamp
from gig.v1 import oversight_service_pb2 as pb
from services.worker.attention.limits import OverviewSources

# Rounds are stale after this many wall seconds and batch windows without one.
STALE_AFTER_S, STALE_WINDOWS = 30.0, 10


def reviews_due(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield the reviews whose deadline is near or has passed."""
    now_us, limit_us = sources.served.clock.now(), sources.limits.review_warning_us
    for review in queries.reviews(sources.served.market).values():
        due_us = micros(review.answer_by_time)
        if due_us - now_us >= limit_us:
            continue
        apart = duration_text(abs(due_us - now_us))
        due = f"is due in {apart}" if due_us > now_us else f"was due {apart} ago"
        claimed = f"{review.claimed_by} has claimed it" if review.claimed_by else "Nobody has claimed it"
        yield pb.AttentionItem(
            id=sources.served.market.derived_id("review due", review.review_id),
            kind=pb.ATTENTION_KIND_REVIEW_DUE,
            subject=review.review_id,
            since=timestamp(due_us - limit_us),
            sentence=(
                f"The answer to review {review.review_id} about {review.subject_id} {due}, at "
                f"{moment_text(due_us)}. {claimed}. Ask a reviewer to decide it."
            ),
        )


def stale_rounds(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item if jobs wait and couriers are free, but no round has run for a long time."""
    market, now_us = sources.served.market, sources.served.clock.now()
    waiting, free = queries.longest_waits(market, 1, now_us), queries.free_couriers(market)
    if not waiting or not free.size:
        return
    window_us = span(queries.policy(market).matching.batch_window)
    limit_us = max(round(STALE_AFTER_S * SECOND * sources.served.clock.speed), STALE_WINDOWS * window_us)
    since_us = max(sources.last_round.time_us, waiting[0][0], int(queries.free_since_us(market, free).min()))
    if now_us - since_us < limit_us:
        return
    yield pb.AttentionItem(
        id=market.derived_id("stale rounds", sources.served.market_id),
        kind=pb.ATTENTION_KIND_STALE_ROUNDS,
        since=timestamp(since_us),
        sentence=(
            f"{plural(len(queries.waiting_jobs(market)), 'job')} and {plural(free.size, 'free courier')} wait, but no "
            f"matching round has run for {duration_text(now_us - since_us)}. Read the server's log, and restart the "
            "server if it does not recover."
        ),
    )
