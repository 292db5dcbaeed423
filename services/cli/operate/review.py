"""`gig review`: list, open, claim and decide reviews on a running server."""

from __future__ import annotations

import json
from itertools import islice
from typing import Annotated

import typer
from rich.table import Column, Table

from dispatcher.core import money
from dispatcher.core.formatting import choice_text, moment_text, plural
from dispatcher.core.times import micros
from dispatcher.market.shared.review_procedure import holds_money, kind_text
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import transparency_service_pb2 as pb
from services.cli import options
from services.cli.connection import ADDRESS, RunningServer, Target, Token
from services.cli.operate import finding, interventions
from services.cli.operate.interventions import Desk, by_operator
from services.cli.output import print_table
from services.runtime.settings import Settings

review_app = typer.Typer(help="List, open, claim and decide reviews.", no_args_is_help=True)

Reviewer = Annotated[
    str, typer.Option("--reviewer", "--operator", help="Your id. Required without --token.", show_default=False)
]
Reader = Annotated[
    str,
    typer.Option(
        "--reviewer", "--operator", help="Your id. The log notes whose data you read.", show_default="your login name"
    ),
]
Decided = Annotated[bool, typer.Option("--decided", help="Include reviews that are decided.")]
PersonId = Annotated[str, typer.Argument(metavar="PERSON", help="Id of a courier or client.", show_default=False)]
ReviewId = Annotated[str, typer.Argument(metavar="REVIEW", help="Id of the review.", show_default=False)]
AnyReviewId = Annotated[
    str, typer.Argument(metavar="REVIEW", help="Id of the review.", show_default="the most urgent one")
]
Outcome = Annotated[
    str,
    typer.Option(
        help="upheld: the decision or concern stands, and held money is refused. "
        "overturned: it is reversed, and held money is released."
    ),
]
Response = Annotated[str, typer.Option(help="Your written response to the person.")]
Level = Annotated[
    str, typer.Option(help="If you uphold a concern about an account: watch, restricted or ended.", show_default=False)
]
Compensation = Annotated[
    str, typer.Option(help="For an overturned decision, in the market's currency, such as 12.50.", show_default=False)
]


@review_app.command("list")
@options.with_server()
def list_reviews(
    settings: Settings,
    decided: Decided = False,
    limit: finding.Limit = 50,
    reviewer: Reader = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """List the open reviews, the most urgent first."""
    with RunningServer(target, token, tls_ca, settings).client("reviewer", reviewer) as client:
        reviews, time_zone = list(islice(client.reviews(decided=decided), limit)), client.time_zone()
        currency = client.policy().policy.currency_code
    if as_json:
        finding.print_json("reviews", reviews)
        return
    if not reviews:
        typer.echo("There are no reviews." if decided else "No review is open.")
        return
    table = Table(Column("review", no_wrap=True), "kind", "person", "answer by", "state", "statement")
    for review in reviews:
        kind, due = _kind(review, currency), moment_text(micros(review.answer_by_time), time_zone)
        table.add_row(review.review_id, kind, review.subject_id, due, _state(review), review.statement)
    print_table(table)
    if any(holds_money(review) and not review.outcome for review in reviews):
        you = "" if token else "YOU"
        typer.echo(f"To decide about money, first run: gig review claim REVIEW{_as_option(you)}")
        _print_money_commands("REVIEW", you)


@review_app.command("open")
@by_operator
def open_review(desk: Desk, person: PersonId) -> None:
    """Ask another human about an account. Nothing changes for the person before the decision."""
    with desk.client() as client:
        review = client.open_review(person, desk.reason)
    typer.echo(f"{person}: review {review.review_id} is open")


@review_app.command()
@options.with_server()
def claim(
    settings: Settings,
    review_id: AnyReviewId = "",
    reviewer: Reviewer = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """Claim a review, and show the statement and the decision that it is about. --json shows all evidence."""
    server = RunningServer(target, token, tls_ca, settings)
    with server.client("reviewer", server.author(reviewer, "--reviewer")) as client:
        time_zone, currency = client.time_zone(), client.policy().policy.currency_code
        claimed = client.claim_review(review_id)
    if as_json:
        print(json.dumps(finding.as_data(claimed)))
        return
    review = claimed.review
    typer.echo(f"Review {review.review_id} ({_kind(review, currency)}) about {review.subject_id}")
    if claimed.decision.sentence:
        typer.echo(f"Decision: {claimed.decision.sentence}")
    typer.echo(f"Statement: {review.statement}")
    typer.echo(f"Your claim ends at {moment_text(micros(review.claim_expire_time), time_zone)}.")
    if holds_money(review):
        _print_money_commands(review.review_id, reviewer)


@review_app.command()
@options.with_server()
def decide(
    settings: Settings,
    review_id: ReviewId,
    outcome: Outcome,
    reason: Response,
    reviewer: Reviewer = "",
    level: Level = "",
    compensation: Compensation = "",
    target: Target = ADDRESS,
    token: Token = None,
    tls_ca: options.TlsCa = None,
    as_json: options.Json = False,
) -> None:
    """Decide a review that you have claimed. Some reviews need the opinions of several reviewers."""
    found = finding.value_of(pb.ReviewOutcome, "--outcome", outcome)
    standing = finding.value_of(policy_pb.StandingLevel, "--level", level)
    server = RunningServer(target, token, tls_ca, settings)
    with server.client("reviewer", server.author(reviewer, "--reviewer")) as client:
        currency = client.policy().policy.currency_code
        amount = interventions.minor_units("--compensation", compensation, currency) if compensation else 0
        review = client.decide_review(review_id, found, reason, level=standing, compensation_minor_units=amount)
    if as_json:
        print(json.dumps({"review": finding.as_data(review)}))
    elif review.outcome:
        typer.echo(f"{review_id}: {_state(review)}")
    else:
        typer.echo(f"{review_id}: your opinion is recorded, and the review waits for another one")


def _kind(review: pb.Review, currency: str) -> str:
    """Return what a review is about, with the amounts that it holds."""
    held = {"pay": review.held_pay, "client's charges": review.held_charges}
    sums = {name: sum(line.minor_units for line in lines) for name, lines in held.items() if lines}
    return ", ".join([kind_text(review), *(f"{name} {money.text(units, currency)}" for name, units in sums.items())])


def _print_money_commands(review_id: str, reviewer: str) -> None:
    for action, outcome in (("Release", "overturned"), ("Refuse", "upheld")):
        options = f"{_as_option(reviewer)} --outcome {outcome} --reason TEXT"
        typer.echo(f"{action} the money: gig review decide {review_id}{options}")


def _as_option(reviewer: str) -> str:
    return f" --reviewer {reviewer}" if reviewer else ""


def _state(review: pb.Review) -> str:
    if review.outcome and holds_money(review):
        return "money released" if review.outcome == pb.REVIEW_OUTCOME_OVERTURNED else "money refused"
    if review.outcome:
        return choice_text(pb.ReviewOutcome, review.outcome)
    if review.claimed_by:
        return f"claimed by {review.claimed_by}"
    return f"open, {plural(len(review.opinions), 'opinion')}" if review.opinions else "open"
