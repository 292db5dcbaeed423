"""Query a market's current policy, zones, surge, travel times and forecasts."""

from zoneinfo import ZoneInfo

from dispatcher.core.times import timestamp_us
from dispatcher.market.engine.market import Market
from dispatcher.market.forecasts.week import forecast_week
from dispatcher.market.shared import job_checks as checks
from dispatcher.market.surge.multipliers import find_job_kinds
from dispatcher.pricing.surge import KINDS, SurgeField
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT
from geo.travel.models import TravelTime
from geo.travel.roads.model import Roads
from geo.zones.zone_set import Rule, ZoneSet
from gig.v1 import pb


def policy(market: Market) -> pb.Policy:
    """Return the current policy. Its version is 0 until the market is opened."""
    return market.state.policy


def is_simulated(market: Market) -> bool:
    """Return whether the market was opened as simulated."""
    return market.state.is_simulated


def time_zone(market: Market) -> ZoneInfo:
    """Return the market's local time zone."""
    return market.state.time_zone


def announced_policy(market: Market) -> pb.AnnouncedPolicy | None:
    """Return the announced policy that will take effect next, or None."""
    return market.state.policy_history.announced


def fare_tariff(market: Market, job: pb.Job) -> pb.Tariff | None:
    """Return the tariff that the client is charged for a job, or None if the policy has none for this kind of job."""
    return market.state.fare_tariff(job)


def zones(market: Market) -> ZoneSet:
    """Return the current zones."""
    return market.state.zones


def zones_version(market: Market) -> int:
    """Return the sequence number of the event that set the current zones, or 0 if there are none."""
    return market.state.zones_sequence


def matches_roads(market: Market, roads: Roads) -> bool:
    """Return whether this is the road table that the market's writer has logged."""
    return market.state.roads_digest == roads.digest


def used_roads(market: Market) -> bool:
    """Return whether, according to the log, the market has a travel-time table or priced a recent job by road."""
    return bool(market.state.roads_digest) or any(job.trip_source for job in market.state.jobs.values())


def restore_gap(market: Market) -> tuple[int, int] | None:
    """Return the start and end of the period lost in the latest restore, in microseconds, or None."""
    return market.state.outages.restore_gap


def zones_geojson(market: Market) -> str:
    """Return the current zones as a GeoJSON document, or "" if there are none."""
    return market.state.zones_geojson


def pauses(market: Market, now_us: int) -> list[pb.IntakePause]:
    """Return the active intake pauses, each of which stops new jobs in a zone."""
    return [pause for pause in market.state.pauses.values() if now_us < timestamp_us(pause.until_time)]


def zone_pause(market: Market, zone: str) -> pb.IntakePause | None:
    """Return a zone's latest pause, or None if there is none or an operator has lifted it."""
    return market.state.pauses.get(zone)


def find_pause(market: Market, pickup: pb.Position, now_us: int) -> pb.IntakePause | None:
    """Return the pause that currently blocks new jobs at a pickup, or None."""
    return checks.find_pause(market.state, pickup, now_us)


def has_surge(market: Market) -> bool:
    """Return whether the policy or a zone can apply surge to a price."""
    return policy(market).HasField("surge") or any(zone.rule is Rule.SURGE_OVERRIDE for zone in zones(market).zones)


def surge(market: Market) -> SurgeField:
    """Return the surge multipliers from the latest tick, by H3 cell."""
    return market.state.surge.grid


def surging_cells(market: Market, courier_id: str = "") -> dict[int, int]:
    """Return each surging cell's highest multiplier across all job kinds, or only those that a courier can take."""
    field = market.state.surge.grid
    kinds = find_job_kinds(market.state, courier_id) if courier_id else KINDS
    if not kinds or not field.surging:
        return {}

    percent = field.percent[[KINDS.index(kind) for kind in kinds]].max(axis=0)
    is_surging = percent != NO_SURGE_PERCENT
    return dict(zip(field.cells[is_surging].tolist(), percent[is_surging].tolist(), strict=True))


def travel(market: Market) -> TravelTime:
    """Return the current policy's travel-time model."""
    return market.state.travel


def forecast(market: Market, request: pb.GetForecastRequest, now_us: int) -> pb.GetForecastResponse:
    """Forecast the number of jobs and couriers for the next week. Raise NotFound if the area is unknown."""
    return forecast_week(market.state, request, now_us)


def resolve_goods(market: Market, client_id: str, spec: pb.JobSpec) -> pb.Goods.ValueType:
    """Return a delivery's goods type in this market. If tours are disabled, parcels are treated as express."""
    return checks.resolve_goods(market.state, client_id, spec)
