"""Stand-in measures for a market that is served while its real ones are rebuilt."""

from contextlib import suppress
from typing import override

from dispatcher.core.times import timestamp
from dispatcher.log.sql import query
from dispatcher.log.store import LogReader
from dispatcher.market import Market, queries
from dispatcher.market.job_model import lifecycle
from dispatcher.measures import Measures
from gig.v1 import pb
from services.worker.recovery.snapshots import INCOMPLETE


class ProvisionalMeasures(Measures):
    """Measures that know the policy, who is online and which jobs are live, but whose totals must never be shown."""

    is_provisional = True

    @override
    def _record(self, event: pb.Event, now_us: int) -> None:
        with suppress(Exception):  # an event may refer to an earlier one that these measures lack
            super()._record(event, now_us)

    @override
    def to_json(self) -> str:
        return INCOMPLETE


async def build_provisional_measures(reader: LogReader, market: Market) -> Measures:
    """Build stand-in measures from a market's state and the events of its live jobs."""
    job_ids = [job.job_id for job in queries.jobs(market).values() if job.state not in lifecycle.TERMINAL]
    rows = await reader.database.fetch(query("sequences_of_jobs"), reader.market_id, 0, job_ids)
    events = await reader.read_among([row["sequence"] for row in rows if row["sequence"] <= market.sequence])
    now = timestamp(market.time_us)

    measures = ProvisionalMeasures()
    measures.apply(pb.Event(time=now, policy_set=pb.PolicySet(policy=queries.policy(market))))
    for courier in queries.couriers(market).values():
        if courier.state != pb.COURIER_STATE_OFFLINE:
            online = pb.CourierOnline(
                courier_id=courier.courier_id,
                courier_number=queries.numbers_by_id(market)[courier.courier_id],
                profile=courier.profile,
                hourly_wage=courier.hourly_wage,
            )
            measures.apply(pb.Event(time=now, courier_online=online))

    for event in events:
        event.time.CopyFrom(now)
        measures.apply(event)
    measures.sequence = measures.records.sequence = market.sequence
    return measures
