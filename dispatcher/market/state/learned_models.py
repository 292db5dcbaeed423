"""The ETA and forecasting models that a market learns from its job history."""

from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.medians import NestedMedians, Recent
from dispatcher.core.redaction import Erased
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.arrivals import Arrivals
from dispatcher.market.state.demand import DemandHistory
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
)
from dispatcher.market.state.jobs import StopDelays, new_learned_times
from dispatcher.market.state.traffic import Traffic
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class Learned(FeatureState):
    """Learned statistics.

    Attributes:
        delays: How actual travel times and waits differ from planned ones.
        times: Preparation and stop durations, by ``LearnedTime``.
        demand: The job counts by hour and place.
        arrivals: The model that predicts drop-off arrival times.
        traffic: The traffic slowdown for each vehicle type.
    """

    delays: StopDelays = field(default_factory=StopDelays)
    times: dict[int, NestedMedians] = field(default_factory=new_learned_times)
    demand: DemandHistory = field(default_factory=DemandHistory)
    arrivals: Arrivals = field(default_factory=Arrivals)
    traffic: dict[pb.VehicleType.ValueType, Traffic] = field(default_factory=dict)

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.delays.CopyFrom(self.delays.save())
        saved.demand.CopyFrom(self.demand.save())
        if arrivals := self.arrivals.save():
            saved.arrivals.CopyFrom(arrivals)
        for vehicle_type, traffic in self.traffic.items():
            traffic.save(saved.traffic.add(vehicle_type=vehicle_type))

        for kind, medians in self.times.items():
            for path, recent in medians.groups.items():
                saved.learned_groups.add(
                    kind=kind, path=path, seconds=recent.seconds, bounds=recent.bounds, time=timestamp(recent.time_us)
                )

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        learned = cls(
            delays=StopDelays.restore(saved.delays),
            demand=DemandHistory.restore(saved.demand),
            arrivals=Arrivals.restore(saved.arrivals),
            traffic={row.vehicle_type: Traffic.restore(row) for row in saved.traffic},
        )
        for row in saved.learned_groups:
            recent = Recent(tuple(row.seconds), tuple(row.bounds), timestamp_us(row.time))
            learned.times[row.kind].groups[tuple(row.path)] = recent
        return learned

    def rename(self, _erased: Erased, _touched: TouchedRecords) -> None:
        """Do nothing: the statistics contain no person IDs."""
