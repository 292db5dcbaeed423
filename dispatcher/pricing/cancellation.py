"""Determine who is at fault for a cancellation, and look up the fee and compensation in the policy."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from dispatcher.core.reasons import Value, build_reason, to_money_value
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.pricing.tariffs import BASIS_POINTS, div_round_half_up
from gig.v1 import pb

# States in which a job is assigned to a courier but not yet picked up.
HELD = (pb.JOB_STATE_ASSIGNED, pb.JOB_STATE_AT_PICKUP)


@dataclass(frozen=True, slots=True)
class Finding:
    """Who is at fault, and why.

    Attributes:
        came_no_nearer: Whether the courier did not approach the pickup. Any pay is then held for review.
        is_unpaid: Whether GPS shows that they did not even move, so that they get nothing.
        is_fee_waived: Whether the client would be at fault if the reported arrival were true. The platform then owes
            the courier what the client's fee would have paid, subject to a review.
    """

    fault: pb.Fault.ValueType
    why: pb.Reason
    came_no_nearer: bool = False
    is_unpaid: bool = False
    is_fee_waived: bool = False


RESERVED = Finding(pb.FAULT_CLIENT, build_reason(pb.REASON_CODE_RESERVED_PICKUP_NEAR))


def grace_us(job: pb.Job, policy: pb.JobPolicy) -> int:
    """Return the grace period after acceptance, in microseconds, during which the client can cancel without fault."""
    return 0 if job.was_reserved else duration_us(policy.cancellation_grace)


def judge_client_cancellation(
    job: pb.Job,
    expected_us: int | None,
    policy: pb.JobPolicy,
    now_us: int,
    booked_us: int | None = None,
    delay_us: int = 0,
) -> Finding:
    """Determine who is at fault when a client cancels.

    Args:
        job: The job as it was before the cancellation.
        expected_us: The current pickup ETA, or None if unknown. Used only if no pickup time was announced.
        policy: Provides the grace period and the lateness tolerance.
        now_us: The cancellation time.
        booked_us: For a booking, the deadline for an on-time pickup.
        delay_us: How far the live pickup ETA is behind the announced time.
    """
    if job.state not in HELD:
        return Finding(pb.FAULT_NOBODY, build_reason(pb.REASON_CODE_NOT_ACCEPTED_YET))

    late_finding = _judge_late_courier(job, expected_us, policy, now_us, booked_us, delay_us)
    if late_finding is not None:
        return late_finding

    elapsed_us = now_us - timestamp_us(job.assign_time)
    grace_period_us = grace_us(job, policy)
    if elapsed_us < grace_period_us:
        why = build_reason(pb.REASON_CODE_WITHIN_GRACE, Value(duration_us=grace_period_us))
        return Finding(pb.FAULT_NOBODY, why)

    if job.stops[0].HasField("arrive_time"):
        return Finding(pb.FAULT_CLIENT, build_reason(pb.REASON_CODE_AT_PICKUP))
    return Finding(pb.FAULT_CLIENT, build_reason(pb.REASON_CODE_EN_ROUTE, Value(duration_us=elapsed_us)))


def is_pickup_late(job: pb.Job, delay_us: int, policy: pb.JobPolicy, now_us: int) -> bool:
    """Return whether the actual or expected pickup is later than announced by more than the policy's tolerance."""
    return _judge_late_courier(job, None, policy, now_us, None, delay_us) is not None


def judge_no_show(
    job: pb.Job, waited_us: int, policy: pb.JobPolicy, now_us: int, booked_us: int | None = None
) -> Finding:
    """Determine who is at fault for a no-show. ``waited_us`` is the courier's wait time at the pickup."""
    late_finding = _judge_late_courier(job, None, policy, now_us, booked_us)
    if late_finding is not None:
        return late_finding
    return Finding(pb.FAULT_CLIENT, build_reason(pb.REASON_CODE_NO_SHOW, Value(duration_us=waited_us)))


def _judge_late_courier(
    job: pb.Job,
    expected_us: int | None,
    policy: pb.JobPolicy,
    now_us: int,
    booked_us: int | None,
    delay_us: int = 0,
) -> Finding | None:
    """Find the platform at fault if the courier's lateness exceeds the policy's tolerance; otherwise return None.

    The arrival time, or ``now_us`` if the courier is still on the way, is compared with the announced pickup time. If
    none was announced, the ETA ``expected_us`` is used instead. Bookings are also checked against ``booked_us``, so the
    courier can count as late as soon as a late pickup is announced. The live ETA delay, ``delay_us``, also counts.
    """
    has_arrived = job.stops[0].HasField("arrive_time")
    if job.HasField("announced_pickup_time"):
        expected_us = timestamp_us(job.announced_pickup_time)
    elif has_arrived:
        # A stop's ETA is no longer available once the stop is done.
        expected_us = None
    if expected_us is None or not policy.HasField("late_tolerance"):
        return None

    arrival_us = timestamp_us(job.stops[0].arrive_time) if has_arrived else now_us
    late_us = arrival_us - expected_us
    if booked_us is not None:
        earliest_arrival_us = arrival_us if has_arrived else max(now_us, expected_us)
        late_us = max(late_us, earliest_arrival_us - booked_us)

    for code, by_us in (
        (pb.REASON_CODE_COURIER_LATE, late_us),
        (pb.REASON_CODE_COURIER_RUNNING_LATE, delay_us),
    ):
        if by_us > duration_us(policy.late_tolerance):
            return Finding(pb.FAULT_PLATFORM, build_reason(code, Value(duration_us=by_us)))
    return None


def waive_fee(late_finding: Finding) -> Finding:
    """Return the finding for an arrival that GPS does not confirm. ``late_finding`` judges the job without it."""
    is_late = late_finding.fault == pb.FAULT_PLATFORM
    why = late_finding.why if is_late else build_reason(pb.REASON_CODE_ARRIVAL_UNCONFIRMED)
    return Finding(pb.FAULT_PLATFORM, why, is_fee_waived=True)


def blame_outage(downtime_us: int) -> Finding:
    """Return the finding that the platform is at fault, because it was down."""
    return Finding(pb.FAULT_PLATFORM, build_reason(pb.REASON_CODE_OUTAGE, Value(duration_us=downtime_us)))


def find_cancellation_row(
    rows: Iterable[pb.CancellationRow],
    job: pb.Job,
    by: pb.Actor.ValueType,
    fault: pb.Fault.ValueType,
) -> pb.CancellationRow | None:
    """Return the most specific matching row, or None if there is no match. Ties go to the first row."""
    best_row = None
    max_conditions = -1
    for row in rows:
        # Unspecified fields act as wildcards.
        conditions = ((row.kind, job.kind), (row.by, by), (row.fault, fault), (row.state, job.state))
        required = [(expected, actual) for expected, actual in conditions if expected]
        if all(expected == actual for expected, actual in required) and len(required) > max_conditions:
            best_row = row
            max_conditions = len(required)

    return best_row


def find_terms(
    rows: Iterable[pb.CancellationRow], job: pb.Job, by: pb.Actor.ValueType, finding: Finding
) -> pb.CancellationRow | None:
    """Return the cancellation row for a finding, adjusted if the courier is unpaid or the client's fee is waived."""
    row = find_cancellation_row(rows, job, by, pb.FAULT_CLIENT if finding.is_fee_waived else finding.fault)
    if row is not None and finding.is_fee_waived:
        share = div_round_half_up(row.fee_minor_units * row.courier_share_basis_points, BASIS_POINTS)
        return pb.CancellationRow(compensation_minor_units=share + row.compensation_minor_units)
    if row is not None and finding.is_unpaid:
        return pb.CancellationRow(fee_minor_units=row.fee_minor_units)
    return row


def compute_call_off_fee(rows: Sequence[pb.CancellationRow], job: pb.Job) -> int:
    """Return the minimum charge, in minor units, when a client calls off a job after pickup.

    This is the highest fee that an at-fault client could be charged in any state up to PICKED_UP, whether they cancel
    directly or through an operator.
    """
    states = [*HELD, pb.JOB_STATE_PICKED_UP]
    if job.was_reserved:
        states.append(pb.JOB_STATE_SCHEDULED)

    fees = []
    for state in states:
        for actor in (pb.ACTOR_CLIENT, pb.ACTOR_OPERATOR):
            row = find_cancellation_row(rows, pb.Job(kind=job.kind, state=state), actor, pb.FAULT_CLIENT)
            fees.append(row.fee_minor_units if row else 0)
    return max(fees)


def build_remaining_fee_line(
    fee: int, charges: Iterable[pb.PriceLine], kind: pb.PriceLineKind.ValueType, currency: str
) -> pb.PriceLine:
    """Return a line that brings ``charges`` up to ``fee``. Its amount is 0 if they already cover the fee."""
    rest = max(fee - sum(line.minor_units for line in charges), 0)
    why = build_reason(pb.REASON_CODE_LEAST_AFTER_PICKUP, to_money_value(fee, currency))
    return pb.PriceLine(kind=kind, minor_units=rest, why=why)
