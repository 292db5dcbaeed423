"""Markets that make offers for shared vehicles, in waves or by the queue of a zone, and why one makes none."""

import numpy as np

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.explain.no_offer import Reruns
from dispatcher.market import Market, queries
from geo.travel.roads.model import Roads
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, in_queue
from tests.support.policies import steady_policy
from tests.support.zones import collection, square

WEST = (40.75, -73.990)
NEAR_WEST = (40.7505, -73.989)
EAST = (40.75, -73.960)
NEAR_EAST = (40.7505, -73.961)


def sharing(**changes: object) -> pb.Policy:
    chosen = steady_policy("shared")
    for name, value in changes.items():
        setattr(chosen.matching.sharing, name, value)
    return chosen


# From near to far.
COURIERS = ("bo", "cy", "di", "ed", "flo")


def waves_of(size: int, spread_s: int = 0) -> MarketHarness:
    chosen = steady_policy()
    chosen.offers.wave_size = size
    if spread_s:
        chosen.offers.wave_spread.seconds = spread_s
    return MarketHarness(chosen)


def offered(size: int = 3, couriers: int = 4, jobs: int = 1) -> MarketHarness:
    """Offer jobs to couriers who stand at growing distances from the pickup."""
    harness = waves_of(size)
    for place, courier_id in enumerate(COURIERS[:couriers]):
        harness.online(courier_id, (HERE[0] + 0.002 * place, HERE[1]))
    for number in range(jobs):
        harness.place(f"job-{number}" if jobs > 1 else "job")
    harness.round()
    return harness


AIRPORT = square(-74.0, 40.0, 0.1, name="airport", rule="queue")
TERMINAL = (40.05, -73.95)
CAR_PARK = (40.04, -73.96)


def queues(no_shows: int = 1) -> pb.Policy:
    chosen = steady_policy()
    chosen.queues.no_shows = no_shows
    chosen.queues.exit_grace.seconds = 60
    return chosen


class Airport(MarketHarness):
    def __init__(self, no_shows: int = 1) -> None:
        super().__init__(queues(no_shows), collection(AIRPORT))

    def seen(self, **zones: int) -> list:
        """Report couriers in a queue zone (its index) or outside (-1)."""
        numbers = np.array([queries.courier_number(self.market, name) for name in zones], np.int64)
        return self.do(Command(commands.ObserveQueues(numbers=numbers, zones=np.array(list(zones.values()), np.int64))))

    def line(self) -> list[str]:
        return in_queue(self.market, "airport")


def rerun_rounds(
    harness: MarketHarness, courier_id: str, job_id: str = "job", roads: Roads | None = None
) -> pb.ExplainNoOfferResponse:
    """Return the explanation, computed from the log and the table of the roads."""
    rounds = {event.round_settled.state_sequence: event for event in harness.log if event.HasField("round_settled")}
    reruns = Reruns(job_id=job_id, courier_id=courier_id)
    market = Market.new(roads)
    for event in harness.log:
        market.apply([event])
        reruns.after_event(market, event, rounds.get(event.sequence))
    return reruns.build_response()


def why(
    harness: MarketHarness, courier_id: str, job_id: str = "job", roads: Roads | None = None
) -> pb.ExplainNoOfferResponse:
    """Return the explanation, and check that each of its rounds verifies."""
    answer = rerun_rounds(harness, courier_id, job_id, roads)
    assert all(one.verified for one in answer.rounds if one.HasField("time"))
    return answer
