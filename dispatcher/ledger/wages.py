"""Calculate hourly couriers' wages from their timesheets, and build the corresponding ledger postings."""

from dispatcher.core.reasons import Value, build_reason, to_money_value
from dispatcher.ledger import journal
from dispatcher.pricing.tariffs import div_round_half_up
from gig.v1 import pb


def compute_worked_s(times: pb.Shift | pb.ShiftClaim) -> int:
    """Return the length of a shift in seconds, excluding breaks."""
    return max(times.end_time.seconds - times.start_time.seconds - times.breaks.seconds, 0)


def compute_gross(shift: pb.Shift) -> int:
    """Return a shift's gross wages in minor units."""
    return sum(div_round_half_up(wage * seconds, 3600) for wage, seconds in _split_by_wage(shift))


def build_wage_postings(shift: pb.Shift, courier_id: str, currency: str, posted: int = 0) -> pb.Postings:
    """Return the postings for a shift's wages, less the amount already ``posted``, in minor units."""
    postings = pb.Postings()
    for wage, seconds in _split_by_wage(shift):
        values = Value(seconds=seconds), to_money_value(wage, currency)
        if posted:
            why = build_reason(pb.REASON_CODE_CORRECTED_WAGES, *values, to_money_value(posted, currency))
        else:
            why = build_reason(pb.REASON_CODE_WAGES, *values)

        amount = div_round_half_up(wage * seconds, 3600) - posted
        line = pb.PriceLine(kind=journal.WAGES, minor_units=amount, why=why)
        postings.MergeFrom(journal.build_platform_payment(journal.COURIER, courier_id, currency, line))
        posted = 0
    return postings


def _split_by_wage(shift: pb.Shift) -> list[tuple[int, int]]:
    """Split a shift into (hourly wage, seconds worked) pairs."""
    next_day_s = shift.next_day_worked.seconds
    first_day = shift.hourly_wage, compute_worked_s(shift) - next_day_s
    return [first_day, (shift.next_day_wage, next_day_s)] if next_day_s else [first_day]
