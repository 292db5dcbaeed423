"""The algorithm audit: a description of pay, and two statistical models of how couriers are treated.

The audit sees only observed offers and their outcomes, never a policy's weights or plugins. ``event_log`` and
``tables`` produce the ``observations``. ``description`` summarises them, ``pay`` and ``dispatch`` test their
``attributes``, and ``report`` presents the ``results``.
"""

from collections.abc import Sequence

import polars as pl

from services.audit.attributes import HISTORY
from services.audit.description import describe_pay
from services.audit.dispatch import audit_dispatch
from services.audit.observations import Observations, share_columns
from services.audit.pay import audit_pay
from services.audit.results import Audit

# The family-wise error rate: the probability that any of an audit's confidence intervals misses the true effect.
FAMILY_ERROR = 0.05


def run_audit(observations: Observations, by: Sequence[str] = ()) -> Audit:
    """Describe pay and test the built-in attributes plus the columns in ``by``. Raise AuditError for a bad column."""
    columns = [name for name in dict.fromkeys(["rating", *by]) if name not in (*HISTORY, "attempt")]
    observations = share_columns(observations, columns)
    pay_names = [*HISTORY, "attempt", *columns]
    dispatch_names = [*HISTORY, *(name for name in columns if name in observations.candidates)]

    # Bonferroni correction for two-sided tests of these attributes and of personalised pay.
    tail = FAMILY_ERROR / 2 / (1 + len(pay_names) + len(dispatch_names))
    pay_findings, pay_controls, courier_pay = audit_pay(observations, pay_names, tail)
    dispatch_findings, dispatch_controls = audit_dispatch(observations, dispatch_names, tail)

    offers = observations.offers
    return Audit(
        description=describe_pay(observations),
        findings=pay_findings | dispatch_findings,
        courier_pay=courier_pay,
        controls={"pay": pay_controls, "offers": dispatch_controls},
        notes=observations.notes,
        offers=len(offers),
        couriers=offers["courier_id"].drop_nulls().n_unique(),
        start=offers.select(pl.min("make_time")).item(),
        end=offers.select(pl.max("make_time")).item(),
        is_simulated=observations.is_simulated,
    )
