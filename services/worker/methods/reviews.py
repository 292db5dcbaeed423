"""Submit review commands and list reviews, hiding any opinions that reviewers have already given."""

from collections.abc import Iterable
from dataclasses import replace
from operator import attrgetter
from typing import Any
from weakref import WeakKeyDictionary

from dispatcher.core.errors import NotFound, NotYours
from dispatcher.core.messages import copy_message
from dispatcher.core.safety_reports import redact_reviews
from dispatcher.core.times import timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.reviews import describe_as_decided, describe_option, describe_outcome
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.languages import Language
from dispatcher.languages.reasons import write_sentences
from dispatcher.log import lookups
from dispatcher.log.store import FROM_THE_END
from dispatcher.market import Market, queries
from dispatcher.market.shared.review_procedure import ContestPeriods, holds_money, may_reverse_money
from gig.v1 import pb
from services.calls.call import Call
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.page_tokens import TimeKey, page_by_sequence, page_by_time
from services.worker.methods.writes import build_command

ENDING_EVENTS = ("job_released", "job_failed", "job_cancelled", "job_handed_over")
MAX_CLOSED_REVIEWS = 10

# Each market's periods for contesting a decision, with the policy version up to which they were read.
_contest_periods: WeakKeyDictionary[MarketRuntime, tuple[int, ContestPeriods]] = WeakKeyDictionary()


def hide_opinions(review: pb.Review) -> pb.Review:
    """Return a copy of a review, hiding its opinions until it is decided so that reviewers judge independently."""
    copy = copy_message(review)
    if not copy.HasField("decide_time"):
        del copy.opinions[:]
    return copy


async def list_waiting_reviews(
    runtime: MarketRuntime, request: pb.ListReviewsRequest, viewer_id: str
) -> pb.ListReviewsResponse:
    """Return a page of the reviews awaiting a decision, most urgent first."""

    def sort_key(review: pb.Review) -> TimeKey:
        return timestamp_us(review.answer_by_time), review.review_id

    def view(market: Market) -> pb.ListReviewsResponse:
        reviews = redact_reviews(queries.reviews(market).values(), queries.names_of(market, viewer_id))
        page, next_page = page_by_time(reviews, sort_key, request.page_size, request.page_token)
        return pb.ListReviewsResponse(reviews=map(hide_opinions, page), next_page_token=next_page)

    return await runtime.read(view)


async def list_decided_reviews(
    runtime: MarketRuntime, request: pb.ListReviewsRequest, viewer_id: str
) -> pb.ListReviewsResponse:
    """Return a page of decided reviews, newest first."""
    pool = await runtime.wait_for_projections()
    names = queries.names_of(runtime.market, viewer_id)

    async def read_rows(before: int, limit: int) -> list[tuple[int, pb.Review]]:
        visible: list[tuple[int, pb.Review]] = []
        # Replace hidden rows, because a short page would reveal them.
        while len(visible) < limit and (rows := await lookups.list_reviews(pool, runtime.market_id, before, limit)):
            visible += [(opened, review) for opened, row in rows for review in redact_reviews([row], names)]
            before = rows[-1][0]
        return visible[:limit]

    reviews, next_page = await page_by_sequence(read_rows, request.page_size, request.page_token)
    return pb.ListReviewsResponse(reviews=reviews, next_page_token=next_page)


def list_names(market: Market, reviews: Iterable[pb.Review]) -> list[pb.Profile]:
    """Return profiles with only the IDs and display names of the people in reviews."""
    person_ids = {name for review in reviews for name in (review.subject_id, review.rating.rater_id, review.claimed_by)}
    names = {person_id: queries.profile(market, person_id).display_name for person_id in sorted(person_ids)}
    return [pb.Profile(person_id=person_id, display_name=name) for person_id, name in names.items() if name]


async def fetch_contest_periods(runtime: MarketRuntime) -> ContestPeriods:
    """Return the time that each of the market's policies allowed for contesting a decision."""
    version = queries.policy(runtime.market).version
    cached_version, periods = _contest_periods.get(runtime, (0, ContestPeriods()))
    if cached_version != version:
        events = await lookups.list_policy_events(await runtime.wait_for_projections(), runtime.market_id)
        periods = ContestPeriods.read(events)
        _contest_periods[runtime] = version, periods
    return periods


async def _fetch_history(runtime: MarketRuntime, review: pb.Review | None) -> tuple[pb.Event, ...]:
    """Return the events that determine what a review pays back or bills, as ``Command.history`` needs them."""
    if review is None or not (may_reverse_money(review) or review.held_charges):
        return ()

    pool = await runtime.wait_for_projections()
    market_id = runtime.market_id
    events = []
    if review.job_id:
        events += await lookups.fetch_history(pool, market_id, review.job_id, FROM_THE_END, None, of_job=True)
    if review.decision_kind == pb.DECISION_KIND_INTERVENTION:
        kinds = (pb.DECISION_KIND_INTERVENTION, pb.DECISION_KIND_CONTEST)
        events += await lookups.list_decision_events(pool, market_id, review.subject_id, kinds)
    elif review.decision_kind == pb.DECISION_KIND_PRICE:
        events += await lookups.list_policy_events(pool, market_id)
    return tuple(sorted({event.sequence: event for event in events}.values(), key=attrgetter("sequence")))


async def fetch_evidence(runtime: MarketRuntime, review: pb.Review, language: Language) -> pb.ClaimReviewResponse:
    """Return a claimed review with its options, the decision's explanation and the person's closed reviews."""
    response = pb.ClaimReviewResponse(review=review, people=list_names(runtime.market, [review]))
    write_sentences(response.review, language)

    history = await _fetch_history(runtime, review)
    needs_job = review.job_id and (holds_money(review) or may_reverse_money(review))
    past = await runtime.fetch_past_job(review.job_id) if needs_job else None
    options = await runtime.read(
        lambda market: queries.review_options(market, review, past, runtime.clock.now(), history)
    )
    for option in options:
        option.sentence = describe_option(review, option, language)
    response.options.extend(options)

    pool = await runtime.wait_for_projections()
    for closed in await lookups.list_closed_reviews(pool, runtime.market_id, review.subject_id, MAX_CLOSED_REVIEWS):
        write_sentences(closed, language)
        response.closed_reviews.add(review=closed, sentence=describe_outcome(closed, language))

    if review.job_id and holds_money(review):
        narrator = Narrator(runtime.market, language, None)
        events = await lookups.fetch_history(pool, runtime.market_id, review.job_id, FROM_THE_END, None, of_job=True)
        endings = (event for event in reversed(events) if event.WhichOneof("body") in ENDING_EVENTS)
        response.endings.extend(build_timeline_entry(event, narrator, None).sentence for event in endings)

    found = await lookups.get_decision(pool, runtime.market_id, review.decision_id, review.subject_id)
    policy = queries.policy(runtime.market)
    periods = await fetch_contest_periods(runtime)

    def explain_to_reviewer(event: pb.Event, decision_id: str) -> pb.Decision:
        return explain(event, decision_id, review.subject_id, policy, language, periods)

    if found is not None:
        response.decision.CopyFrom(explain_to_reviewer(found.event, found.decision_id))
        if review.kind == pb.REVIEW_KIND_CONTEST:
            describe_as_decided(response.decision, language)

    additions = await lookups.list_review_additions(pool, runtime.market_id, review.review_id)
    response.statements.extend(select_statements(additions))
    response.later_flags.extend(
        explain_to_reviewer(event, event.progress_flagged.decision_id)
        for event in additions
        if event.HasField("progress_flagged")
    )
    return response


def select_statements(additions: Iterable[pb.Event]) -> list[str]:
    """Return the subject's own statements among the additions to a review, except those that have been erased."""
    return [statement for event in additions if (statement := event.review_statement_added.statement)]


async def find_conflicts(runtime: MarketRuntime, reviewer_id: str, review_id: str) -> frozenset[str]:
    """Return the IDs of the open reviews in which the reviewer has a conflict of interest.

    Args:
        runtime: The market's runtime.
        reviewer_id: The reviewer's ID.
        review_id: The review to check. If empty, all open reviews are checked.

    Raises:
        NotYours: The reviewer has erased their data, so their conflicts can no longer be determined.
    """
    if await runtime.find_erased([reviewer_id]):
        text = (
            "you have erased your data, so the market cannot check for conflicts of interest: "
            "ask the operator to let another reviewer decide"
        )
        raise NotYours("DATA_ERASED", text)

    pool = await runtime.wait_for_projections()
    reviews = queries.reviews(runtime.market)
    candidates = [review for name, review in reviews.items() if review_id in ("", name)]
    return await lookups.find_reviews_with_conflict(pool, runtime.market_id, reviewer_id, candidates)


async def submit_for_review(
    runtime: MarketRuntime, call: Call[Any], conflicts: frozenset[str] = frozenset()
) -> pb.Review:
    """Submit a review command and return the review. ``conflicts`` is passed on as ``Command.conflicts``."""
    command = replace(build_command(runtime, call), conflicts=conflicts)
    if isinstance(call.request, pb.DecideReviewRequest):
        history = await _fetch_history(runtime, queries.reviews(runtime.market).get(call.request.review_id))
        command = replace(command, history=history)

    def view(market: Market) -> tuple[str, pb.Review | None]:
        review_id = market.find_subject(command.request_key) or ""
        open_review = queries.reviews(market).get(review_id)
        return review_id, None if open_review is None else hide_opinions(open_review)

    review_id, review = await runtime.submit(command, view)
    if review is None:  # decided reviews exist only in the projections
        review = await lookups.get_review(await runtime.wait_for_projections(), runtime.market_id, review_id)
    if review is None:
        raise NotFound("review", review_id)

    call.report(review.subject_id)
    return review
