"""Discover the measures and metrics declared under dispatcher/measures/catalogue."""

from importlib import import_module
from pkgutil import walk_packages

from dispatcher.core.events import BODIES, Use, get_bodies_for
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.measures import catalogue
from dispatcher.measures.accumulators import ACCUMULATORS, OCCASIONS, iter_handlers
from dispatcher.measures.declaration import MARKET_METRICS, MEASURES, Measure, Metric
from dispatcher.measures.recording.handlers import RECORDING

for module in walk_packages(catalogue.__path__, f"{catalogue.__name__}."):
    import_module(module.name)

# The order of the measures in reports, on pages and in the API.
ORDER = (
    "courier_time",
    "utilisation",
    "unpaid_time",
    "hourly_earnings_online",
    "hourly_earnings_engaged",
    "net_hourly_earnings",
    "below_floor",
    "floor_top_up",
    "take_rate",
    "surge_pass_through",
    "deadhead",
    "earnings_inequality",
    "earnings_fairness",
    "ratings_given",
    "rating_inflation",
    "rater_leniency",
    "rating_pressure",
    "excluded_ratings",
    "rating_asymmetry",
    "area_disparity",
    "decisions",
    "automation_rate",
    "review_work",
    "reversal_rate",
    "reviewer_agreement",
    "data_volume",
    "offers",
    "time_to_answer",
    "offer_frequency",
    "idle_periods",
    "nudges",
    "exits",
    "standing",
    "long_days",
    "displaced_risk",
    "unpaid_commanded_time",
    "lockouts",
    "threshold_fragility",
    "meaningful_reviews",
    "pay_coupling",
    "expected_time_error",
    "promise_hit_rate",
    "taken_offers",
    "time_to_accept",
    "paid_by_hour",
    "surge",
    "surge_recipients",
    "scores",
    "price_change",
    "out_of_contact",
)
require_exhaustive(ORDER, MEASURES, "measures in order (dispatcher/measures/registry.py)")

CATALOGUE: tuple[Measure, ...] = tuple(MEASURES[slug] for slug in ORDER)
METRICS: tuple[Metric, ...] = (*MARKET_METRICS, *(metric for measure in CATALOGUE for metric in measure.metrics))

# Check that every event kind that dispatcher.core.events marks for use by measures has a handler, and that no handler
# refers to an unknown kind. Handlers for unmarked kinds are allowed.
_accumulated_kinds = {kind for accumulator in ACCUMULATORS.values() for kind, _ in iter_handlers(accumulator)}
_handled_kinds = (set(RECORDING) | _accumulated_kinds) - OCCASIONS
_expected_kinds = set(get_bodies_for(Use.MEASURES)) | (_handled_kinds & set(BODIES))
require_exhaustive(
    _handled_kinds,
    _expected_kinds,
    "events that measures handle (dispatcher/measures)",
)
