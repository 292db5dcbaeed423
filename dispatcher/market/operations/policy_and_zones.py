"""Handle operator commands to publish a policy, replace zones, and block or unblock client-courier pairs."""

from typing import Literal

from dispatcher.core.errors import InvalidField, WrongState, ZonesInvalid
from dispatcher.core.formatting import format_long_duration
from dispatcher.core.messages import copy_message
from dispatcher.core.roles import Role
from dispatcher.core.time_zones import read_zone_rules
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.market.job_model.parameters import CAP_ENDS_WITHIN_US, CAP_STARTS_WITHIN_US
from dispatcher.market.reservations.decide import end_reservation_or_offer
from dispatcher.market.rounds.offers import build_withdrawal
from dispatcher.market.shared.job_checks import check_at_most, check_simulated
from dispatcher.market.shared.tariff_checks import check_policy_zones, check_priced_zones_stay
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.travel.roads import check_roads
from dispatcher.policy.defaults import get_policy_time_zone, with_defaults
from dispatcher.policy.merging import find_removed_parameters, find_undone_changes
from dispatcher.policy.overnight_rows import check_overnight_prices
from geo.zones.documents import BYTE_ORDER_MARK, ZoneError
from geo.zones.geojson import check_no_times, zones_from_geojson
from geo.zones.zone_set import ZoneSet
from gig.v1 import pb

MAX_NOTICE_US = 366 * 86_400 * SECOND

_CAP_LIMITS_US: dict[Literal["start_time", "end_time"], int] = {
    "start_time": CAP_STARTS_WITHIN_US,
    "end_time": CAP_ENDS_WITHIN_US,
}


@decides(pb.SetPolicyRequest)
def set_policy(state: MarketState, request: pb.SetPolicyRequest, context: Context) -> str:
    """Publish a policy immediately, or announce it for a later date that respects the current notice period."""
    now_us = context.now_us
    announced = state.policy_history.announced
    latest = state.policy if announced is None else announced.policy
    if state.policy.version and request.policy.currency_code != state.policy.currency_code:
        raise InvalidField("policy.currency_code", "must stay the same: open a new market for another currency")
    if state.policy.version:
        check_recorded_amounts(request.policy, is_simulated=state.is_simulated)
        _check_caps(state, request.policy, now_us)
        check_policy_zones(with_defaults(request.policy), state.zones)
        check_overnight_prices(request.policy, (state.policy, latest))
    check_roads(request.policy, state.roads)
    get_policy_time_zone(request.policy)  # raises InvalidField for an unknown zone

    if request.HasField("based_on"):
        _check_nothing_undone(request, latest)
    elif context.role == Role.OPERATOR:
        _check_nothing_removed(request.policy, latest)

    if announced is not None and _changes_only_emergency_caps(announced, request):
        enforce(state, _with_caps(state.policy, request.policy), request.operator_id, context)
        _announce(request, timestamp_us(announced.effective_time), context)
        return str(state.policy.version + 1)

    # Version 0 means that the market has no policy yet. The first policy does not require notice.
    is_urgent = not state.policy.version or _has_same_rules(state.policy, request.policy)
    earliest_us = now_us if is_urgent else now_us + duration_us(state.policy.notice_period)
    effective_us = earliest_us
    if request.HasField("effective_time"):
        effective_us = timestamp_us(request.effective_time)

    if effective_us - now_us > MAX_NOTICE_US:
        raise InvalidField("effective_time", "must be within a year", "NOTICE_TOO_LONG")
    if effective_us < now_us:
        raise InvalidField("effective_time", "must not be in the past", "PAST_EFFECT")
    if effective_us < earliest_us:
        notice = format_long_duration(duration_us(state.policy.notice_period))
        text = f"must be at least {notice} from now: the current policy requires this much notice"
        raise InvalidField("effective_time", text, "NOTICE_TOO_SHORT")

    if effective_us > now_us:
        _announce(request, effective_us, context)
    else:
        if announced is not None and request.HasField("based_on"):
            _announce(request, now_us, context)  # withdraws the pending change, which the author has seen and left out
        enforce(state, request.policy, request.operator_id, context)
        context.events[-1].policy_set.file_id = request.file_id
        if announced is not None and not request.HasField("based_on") and is_urgent:  # the caps outlast the change
            pending = pb.SetPolicyRequest(policy=_with_caps(latest, request.policy), operator_id=announced.operator_id)
            if pending.policy != latest:
                _announce(pending, timestamp_us(announced.effective_time), context)
    return str(state.policy.version + 1)


def _announce(request: pb.SetPolicyRequest, effective_us: int, drafts: Drafts) -> None:
    """Announce a policy, replacing any earlier announcement."""
    body = pb.PolicyAnnounced(
        policy=with_defaults(request.policy),
        operator_id=request.operator_id,
        effective_time=timestamp(effective_us),
        file_id=request.file_id,
    )
    drafts.add(policy_announced=body)


def _check_nothing_undone(request: pb.SetPolicyRequest, latest: pb.Policy) -> None:
    """Raise WrongState if a policy would undo a change that its author has not seen."""
    if rows := find_undone_changes(request.based_on, request.policy, latest):
        changes = ", ".join(f"{parameter} to {value or 'nothing'}" for parameter, value, *_ in rows)
        raise WrongState(
            "POLICY_CHANGED", f"someone else has since changed {changes}: reload the policy and edit it again"
        )


def _check_nothing_removed(new_policy: pb.Policy, latest: pb.Policy) -> None:
    """Raise InvalidField if a policy omits a parameter that is set."""
    if paths := find_removed_parameters(latest, new_policy):
        text = f"send the whole policy, or confirm by setting based_on to it. This would remove {', '.join(paths)}"
        raise InvalidField("policy", text)


def check_recorded_amounts(policy: pb.Policy, *, is_simulated: bool) -> None:
    """Raise InvalidField if a real market's policy would use recorded fares and pay."""
    if policy.jobs.use_recorded_amounts:
        check_simulated("policy.jobs.use_recorded_amounts", is_simulated=is_simulated)


def _check_caps(state: MarketState, policy: pb.Policy, now_us: int) -> None:
    """Raise InvalidField if an emergency cap starts or ends too far in the future."""
    for index, cap in enumerate(policy.surge.emergency_caps):
        for name, within_us in _CAP_LIMITS_US.items():
            if cap.HasField(name):
                field = f"policy.surge.emergency_caps[{index}].{name}"
                check_at_most(state, field, timestamp_us(getattr(cap, name)), now_us + within_us, "CAP_TOO_FAR")


def _has_same_rules(current_policy: pb.Policy, new_policy: pb.Policy) -> bool:
    """Return whether the policies differ at most in their emergency caps, which can be changed without notice."""
    comparable = _with_caps(with_defaults(new_policy), current_policy)
    comparable.version = current_policy.version
    return bool(comparable == current_policy)


def _changes_only_emergency_caps(announced: pb.AnnouncedPolicy, request: pb.SetPolicyRequest) -> bool:
    """Return whether a request keeps an announced policy and its date, but has other emergency caps."""
    keeps_date = not request.HasField("effective_time") or request.effective_time == announced.effective_time
    has_other_caps = announced.policy.surge.emergency_caps != request.policy.surge.emergency_caps
    return keeps_date and has_other_caps and _has_same_rules(announced.policy, request.policy)


def _with_caps(policy: pb.Policy, source: pb.Policy) -> pb.Policy:
    """Return a copy of a policy with the emergency caps of ``source``."""
    changed = copy_message(policy)
    if changed.HasField("surge"):
        del changed.surge.emergency_caps[:]
        changed.surge.emergency_caps.extend(source.surge.emergency_caps)
    return changed


def enforce(state: MarketState, new_policy: pb.Policy, operator_id: str, drafts: Drafts) -> None:
    """Put a policy into force, with the next version number and this release's defaults."""
    policy = with_defaults(new_policy)
    policy.version = state.policy.version + 1

    digest = state.roads.digest
    body = pb.PolicySet(policy=policy, operator_id=operator_id, roads_digest=digest, keeps_terms=True)
    body.time_zone_rules = read_zone_rules(policy.time_zone)
    drafts.add(policy_set=body)


@decides(pb.SetZonesRequest)
def set_zones(state: MarketState, request: pb.SetZonesRequest, context: Context) -> str:
    """Replace all zones. Raise WrongState if the caller's edit is based on an outdated version."""
    if request.based_on not in (0, state.zones_sequence):
        text = "the zones have changed since you loaded them: reload them and make your changes again"
        raise WrongState("ZONES_CHANGED", text, version=str(state.zones_sequence))

    try:
        zones = zones_from_geojson(request.geojson.removeprefix(BYTE_ORDER_MARK))
    except ZoneError as error:
        raise ZonesInvalid(error.sentences) from error
    check_priced_zones_stay(state, zones)

    # Log the repaired document so that parsing it again produces the same zones.
    body = pb.ZonesSet(geojson=zones.document, operator_id=request.operator_id, previous_sequence=state.zones_sequence)
    context.add(zones_set=body)
    return str(len(zones.zones))


def check_new_zones(zones: ZoneSet, earlier: ZoneSet) -> None:
    """Raise ZonesInvalid for what only new zones must avoid. A replay opens with logged zones, and skips this."""
    try:
        check_no_times(zones, earlier)
    except ZoneError as error:
        raise ZonesInvalid(error.sentences) from error


@decides(pb.SetBlockRequest)
def set_block(state: MarketState, request: pb.SetBlockRequest, context: Context) -> str:
    """Block or unblock a client-courier pair. Blocking ends their open offer and reservations, but not active jobs.

    If either person was erased while blocked, the block is stored under their pseudonym and can still be lifted.
    """
    blocks = state.standing.blocks_between(request.client_id, request.courier_id)
    if request.blocked == bool(blocks):
        return request.courier_id

    pairs = blocks or [(request.client_id, request.courier_id)]
    for client_id, courier_id in pairs:
        context.add(
            pair_blocked=pb.PairBlocked(
                client_id=client_id,
                courier_id=courier_id,
                blocked=request.blocked,
                operator_id=request.operator_id,
                reason=request.reason,
            )
        )

    courier = state.couriers.get(request.courier_id)
    reason = "an operator has blocked this match"
    if request.blocked and courier is not None:
        offer = state.offers.open.get(courier.offer_id)
        if offer is not None and any(state.jobs[job.job_id].client_id == request.client_id for job in offer.jobs):
            context.add(offer_answered=build_withdrawal(offer, reason))

        for job_id in sorted(state.reserved.get(request.courier_id, ())):
            if state.jobs[job_id].client_id == request.client_id:
                end_reservation_or_offer(state, state.jobs[job_id], pb.RESERVATION_END_UNASSIGNED, reason, context)
    return pairs[0][1]
