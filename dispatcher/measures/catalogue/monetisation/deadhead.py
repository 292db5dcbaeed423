"""Deadhead: the distance couriers drive with no passenger or delivery on board."""

from dispatcher.measures.accumulators import ratio
from dispatcher.measures.declaration import Family, Value, counter, measure, to_multilabel_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.couriers import EN_ROUTE, ON_JOB
from dispatcher.measures.units import Unit


def read_metres(reading: Reading) -> dict[str, float]:
    """Return the metres driven, keyed by the metric's ``loaded`` and ``phase`` labels, such as "false/P1"."""
    metres_by_phase = reading.records.work.metres
    return {
        "false/P1": reading.records.distances.total_m,
        "false/P2": metres_by_phase[EN_ROUTE],
        "true/P3": metres_by_phase[ON_JOB],
    }


@measure(
    "deadhead",
    family=Family.MONETISATION,
    name="Deadhead share",
    unit=Unit.SHARE,
    formula="distance driven while waiting for jobs or en route to pickups, divided by total distance",
    source="Cramer and Krueger, Disruptive Change in the Taxi Business, AER 106 (2016)",
    metrics=(
        counter(
            "gig_courier_distance_metres",
            "Distance driven while waiting for jobs (P1), en route to pickup (P2) and on job (P3). P1 uses straight "
            "lines between GPS fixes; P2 and P3 count each leg between stops once",
            lambda reading: to_multilabel_samples(read_metres(reading)),
            {"loaded": "true, false", "phase": "P1, P2, P3"},
        ),
    ),
)
def deadhead(reading: Reading) -> Value:
    """The share of distance driven with no passenger or delivery on board."""
    metres_by_phase = read_metres(reading)
    all_metres = sum(metres_by_phase.values())
    return ratio(all_metres - metres_by_phase["true/P3"], all_metres)
