"""The algorithm audit: what trips paid, and two statistical models of how couriers are treated.

The audit sees only observed trips and offers, never a policy's weights or plugins. ``event_log`` and ``tables`` produce
the ``observations``. The ``trips`` are read once, in batches: ``description`` summarises them, and ``totals`` adds them
up with their ``rate_cards`` and ``laws``. ``pay`` and ``dispatch`` test the offers' ``attributes``, and ``report`` and
``totals_report`` present the ``results``.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import polars as pl

from services.audit import outliers
from services.audit.attributes import HISTORY
from services.audit.description import Describer
from services.audit.dispatch import audit_dispatch
from services.audit.laws import Law
from services.audit.observations import Observations, format_amount, share_columns
from services.audit.pay import audit_pay
from services.audit.repeats import RepeatCheck
from services.audit.results import Audit
from services.audit.totals import Accountant
from services.audit.trips import AMOUNTS, split_impossible_amounts

# The family-wise error rate: the probability that any of an audit's confidence intervals misses the true effect.
FAMILY_ERROR = 0.05
MAX_NAMED_AMOUNTS = 10


def run_audit(
    observations: Observations, by: Sequence[str] = (), laws: Sequence[Law] = (), pay_share: float | None = None
) -> Audit:
    """Add up the trips, and test the built-in attributes plus the columns in ``by``.

    Args:
        observations: The input, whose trips can be read only once.
        by: Further columns of the offers or candidates.
        laws: The laws to compare each trip's pay with.
        pay_share: A percentage of the fare to compare each trip's pay with.

    Raises:
        AuditError: A column cannot be tested, two sources share trips, or a law or the share applies to no trip.
    """
    columns = [name for name in dict.fromkeys(["rating", *by]) if name not in (*HISTORY, "attempt")]
    observations = share_columns(observations, columns)
    offers = observations.offers

    describer = Describer()
    accountant = Accountant(observations.currency, laws, pay_share)
    repeats = RepeatCheck()
    rows = len(offers)
    times: list[datetime] = list(filter(None, offers.select(pl.min("make_time"), end=pl.max("make_time")).row(0)))
    notes: list[str] = []
    impossible_trips: list[pl.DataFrame] = []
    for source in observations.trips:
        for batch, left_out in source.read():
            trips, impossible = split_impossible_amounts(batch)
            if len(impossible):
                impossible_trips.append(impossible)
                accountant.add_to_sums_only(impossible, source)
            describer.add(trips)
            accountant.add_trips(trips, source)
            accountant.add_left_out(left_out)
            if len(observations.trips) > 1:
                repeats.add(batch)
            if not source.has_offers:
                rows += len(trips)
                span = filter(None, trips.select(pl.min("time"), end=pl.max("time")).row(0))
                times += (time.replace(tzinfo=ZoneInfo(source.time_zone)).astimezone(UTC) for time in span)
        repeats.end_source(source.name)
        accountant.add_unread(source.unread_rows)
        if source.priced is not None:
            accountant.add_offers(source.convert(source.priced), source)
        notes += (f"{source.name}: {note}" if source.name else note for note in source.list_notes())

    # Bonferroni correction for two-sided tests of these attributes and of personalised pay.
    pay_names = [*HISTORY, "attempt", *columns]
    dispatch_names = [*HISTORY, *(name for name in columns if name in observations.candidates)]
    tail = FAMILY_ERROR / 2 / (1 + len(pay_names) + len(dispatch_names))
    pay_findings, pay_controls, courier_pay = audit_pay(observations, pay_names, tail)
    dispatch_findings, dispatch_controls = audit_dispatch(observations, dispatch_names, tail)

    description = describer.finish(observations.currency, observations.take_rate, len(observations.trips) > 1)
    if impossible_trips:
        warning = _name_impossible_amounts(pl.concat(impossible_trips), observations.currency)
        description = replace(description, warnings=[warning, *description.warnings])

    return Audit(
        **vars(accountant.finish()),
        description=description,
        findings=pay_findings | dispatch_findings,
        courier_pay=courier_pay,
        controls={"pay": pay_controls, "offers": dispatch_controls},
        notes=notes,
        offers=rows,
        couriers=offers["courier_id"].drop_nulls().n_unique(),
        start=min(times, default=None),
        end=max(times, default=None),
        is_simulated=observations.is_simulated,
    )


def _name_impossible_amounts(trips: pl.DataFrame, currency: str) -> str:
    amounts = trips.unpivot(AMOUNTS, index=["company", "time"]).drop_nulls("value")
    largest = amounts.sort(pl.col("value").abs(), descending=True).head(MAX_NAMED_AMOUNTS)
    names = [
        " ".join(filter(None, (company, name, format_amount(amount, currency), time and f"at {time:%Y-%m-%d %X}")))
        for company, time, name, amount in largest.iter_rows()
    ]
    if more := len(amounts) - len(names):
        names.append(f"and {more:,} more")
    return (
        f"These amounts are {outliers.REASON}: {'; '.join(names)}. They are in the sums of fares, pay and tips, but in"
        " no other figure."
    )
