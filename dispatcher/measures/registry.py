"""Discover the measures and metrics declared under dispatcher/measures/catalogue."""

from __future__ import annotations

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

CATALOGUE: tuple[Measure, ...] = tuple(sorted(MEASURES.values(), key=lambda measure: measure.number))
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
