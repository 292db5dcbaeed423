"""Query a market's clients, couriers, accounts, ratings and reviews.

Each courier has a permanent number, starting from 1. Arrays of courier numbers are int64 with shape (n,).
"""

from collections.abc import Collection, Mapping, Sequence

import numpy as np

from dispatcher.core.commands import PastJob
from dispatcher.core.errors import NotFound
from dispatcher.core.messages import copy_message
from dispatcher.core.roles import Role
from dispatcher.core.safety_reports import is_hidden_report
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.ledger.accounts import format_person_balance, get_account_balances, get_open_accounts
from dispatcher.ledger.journal import sum_held_pay
from dispatcher.market.engine.market import Market
from dispatcher.market.job_model.stops import PICKUP
from dispatcher.market.people import devices as access
from dispatcher.market.people import personal_data, revocations
from dispatcher.market.people.profiles import get_profile
from dispatcher.market.ratings import safety_reports
from dispatcher.market.reviews.outcomes import list_options
from dispatcher.market.shared.client_limits import find_limits_holder, get_client_limits, open_job_count
from dispatcher.market.state import couriers as courier_state
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.standing import Account
from dispatcher.policy.defaults import LATE_REPORT_US
from dispatcher.pricing.tariffs import saturate
from geo.units import Ints, from_e7
from gig.v1 import pb
from ratings.book import RatingBook, ScoreRules

# A little more than a car covers in the longest upload interval.
QUEUE_APPROACH_M = 1000.0

# --- Profiles


def profile(market: Market, person_id: str) -> pb.Profile:
    """Return a person's profile, which contains only their ID if it has never been set."""
    return get_profile(market.state, person_id)


def profiles(market: Market) -> Mapping[str, pb.Profile]:
    """Return all profiles, keyed by person ID."""
    return market.state.people.profiles


# --- Clients


def client_limit_status(market: Market, client_id: str) -> pb.ClientLimitStatus:
    """Return a client's limits and open job count. Unknown clients get the policy's default limits."""
    state = market.state
    return pb.ClientLimitStatus(
        client_id=client_id,
        limits=get_client_limits(state, client_id),
        own_limits=state.people.own_limits.get(find_limits_holder(state, client_id)),
        open_job_count=open_job_count(state, client_id),
    )


def client_tariff(market: Market, client_id: str) -> pb.ClientTariff:
    """Return a client's current tariff. Its fares are empty if the policy's fares apply."""
    return market.state.people.client_tariff(client_id)


# --- Couriers


def courier(market: Market, courier_id: str) -> pb.Courier:
    """Return a courier by ID, or raise NotFound."""
    return market.state.courier(courier_id)


def couriers(market: Market) -> Mapping[str, pb.Courier]:
    """Return all couriers, keyed by ID."""
    return market.state.couriers


def courier_number(market: Market, courier_id: str) -> int:
    """Return a courier's number, or raise NotFound."""
    number = market.state.courier_index.get(courier_id)
    if number is None:
        raise NotFound("courier", courier_id)
    return number


def numbers_by_id(market: Market) -> Mapping[str, int]:
    """Return a mapping from courier ID to courier number."""
    return market.state.courier_index


def courier_numbers(market: Market, courier_ids: Collection[str]) -> Ints:
    """Convert courier IDs to numbers, preserving their order. All couriers must be known."""
    return np.fromiter(map(market.state.courier_index.__getitem__, courier_ids), np.int64, len(courier_ids))


def courier_id(market: Market, number: int) -> str:
    """Return the ID of the courier with the given number, or "" if there is none."""
    ids = market.state.columns.ids
    return ids[number] if number < len(ids) else ""


def courier_ids(market: Market, numbers: Ints) -> list[str]:
    """Convert courier numbers to IDs, preserving their order."""
    ids = market.state.columns.ids
    return [ids[number] for number in numbers.tolist()]


def online_couriers(market: Market) -> Ints:
    """Return the sorted numbers of the online couriers who are not ending their shift."""
    return market.state.columns.online_numbers()


def open_advice(market: Market, courier_id: str) -> pb.Nudge | None:
    """Return the advice a courier was given on where to wait, or None."""
    return market.state.nudges.advice.get(courier_id)


def free_couriers(market: Market) -> Ints:
    """Return the sorted numbers of the couriers who are available for an offer."""
    return market.state.columns.available_numbers()


def online_since_us(market: Market, numbers: Ints) -> Ints:
    """Return the start of each courier's latest shift, as market times in microseconds, shape (n,)."""
    return market.state.columns.online_us[numbers]


def free_since_us(market: Market, numbers: Ints) -> Ints:
    """Return when each courier became free, as market times in microseconds, shape (n,)."""
    return market.state.columns.free_us[numbers]


def is_free(market: Market, courier_id: str) -> bool:
    """Return whether a courier is available for an offer. The courier must be known."""
    return bool(market.state.columns.available[market.state.courier_index[courier_id]])


def logged_positions_e7(market: Market, numbers: Ints) -> tuple[Ints, Ints]:
    """Return the couriers' logged latitudes and longitudes in fixed-point degrees, each of shape (n,)."""
    columns = market.state.columns
    return columns.latitude_e7[numbers], columns.longitude_e7[numbers]


def logged_position_times_us(market: Market, numbers: Ints) -> Ints:
    """Return the time of each courier's logged position, as a market time in microseconds, or 0 if unknown."""
    return market.state.columns.position_us[numbers]


def positions_of_round(market: Market, body: pb.RoundSettled) -> PositionDelta:
    """Return the live positions that a round used. The market must be in its state from when the round was opened."""
    return market.state.columns.decode_delta(body)


def position_delta(market: Market, numbers: Ints, latitude_e7: Ints, longitude_e7: Ints) -> PositionDelta:
    """Return the given positions that differ from the logged ones, in the order given.

    Args:
        market: The market.
        numbers: The courier numbers, shape (n,).
        latitude_e7: Their current latitudes, in fixed-point degrees, shape (n,).
        longitude_e7: Their current longitudes, in the same format.
    """
    logged_latitude, logged_longitude = logged_positions_e7(market, numbers)
    differs = np.flatnonzero((latitude_e7 != logged_latitude) | (longitude_e7 != logged_longitude))
    return PositionDelta(numbers[differs], latitude_e7[differs], longitude_e7[differs])


# --- Accounts, ratings and reviews


def account(market: Market, person_id: str) -> Account:
    """Return a person's account standing. Unknown people are in good standing."""
    return market.state.standing.account(person_id)


def rating_book(market: Market, person_id: str) -> RatingBook:
    """Return the rating book for a person, which is the couriers' book if they have ever been online."""
    return market.state.get_rating_book(person_id)


def hidden_rating(market: Market, job_id: str) -> pb.Rating | None:
    """Return a copy of a job's hidden rating, which only its author may see so far, or None."""
    hidden = market.state.ratings.find_hidden(job_id)
    return None if hidden is None else hidden.rating


def hidden_ratings_by(market: Market, rater_id: str) -> list[pb.Rating]:
    """Return copies of the hidden ratings that a person has given, oldest first."""
    encoded_id = rater_id.encode()
    # Searching the bytes is much faster than parsing every rating.
    candidates = (serialized for serialized in market.state.ratings.hidden.values() if encoded_id in serialized)
    ratings = (pb.RatingHidden.FromString(serialized).rating for serialized in candidates)
    return [rating for rating in ratings if rating.rater_id == rater_id]


def score_rules(market: Market) -> ScoreRules:
    """Return the policy's rules for turning ratings into scores."""
    return market.state.parameters.score_rules


def review_options(
    market: Market, review: pb.Review, past: PastJob | None, now_us: int, history: Sequence[pb.Event] = ()
) -> list[pb.ReviewOption]:
    """Return the ways to decide a review, or none if it has been decided. For ``history``, see ``Command``."""
    open_review = market.state.reviews.open.get(review.review_id)
    return [] if open_review is None else list_options(market.state, open_review, past, history, now_us)


def reviews(market: Market) -> Mapping[str, pb.Review]:
    """Return the open reviews keyed by ID, oldest first."""
    return market.state.reviews.open


def holds(market: Market) -> list[pb.Review]:
    """Return the open reviews of pay on hold. Pay that was denied is not on hold, even during an appeal."""
    reviews = market.state.reviews.open.values()
    return [review for review in reviews if review.held_pay and review.kind != pb.REVIEW_KIND_CONTEST]


def held_pay(market: Market, courier_id: str, job_id: str = "") -> int:
    """Return a courier's pay on hold, in minor units, either for one job or in total."""
    own = (review for review in holds(market) if review.subject_id == courier_id and job_id in ("", review.job_id))
    return sum(map(sum_held_pay, own))


def is_blocked(market: Market, client_id: str, courier_id: str) -> bool:
    """Return whether a client and a courier are blocked from being matched, even under a pseudonym."""
    return bool(market.state.standing.blocks_between(client_id, courier_id))


def blocked_with(market: Market, person_id: str) -> list[str]:
    """Return the couriers and clients that a person is never matched with. Client IDs are masked."""
    state = market.state
    names = market.state.standing.get_names(person_id)
    client_count = sum(not couriers.isdisjoint(names) for couriers in state.standing.blocked.values())
    hidden_clients = [f"a client ({number})" for number in range(1, client_count + 1)]
    return [*state.standing.blocked_couriers(person_id), *hidden_clients]


def names_of(market: Market, person_id: str) -> list[str]:
    """Return a person's ID, followed by the pseudonyms that remain linked to it after an erasure."""
    return market.state.standing.get_names(person_id)


def reports_hidden_from(market: Market, person_id: str) -> set[str]:
    """Return the review IDs of the pending safety reports about a person."""
    names = names_of(market, person_id)
    reviews = market.state.reviews.open.values()
    return {review.review_id for review in reviews if review.subject_id in names and is_hidden_report(review)}


def decisions_hidden_from(market: Market, person_id: str) -> set[str]:
    """Return the decision IDs of the pending safety reports about a person that were published as ratings."""
    reviews = market.state.reviews.open
    return {reviews[review_id].rating.decision_id for review_id in reports_hidden_from(market, person_id)} - {""}


def can_report_from_link(market: Market, job: pb.Job, now_us: int) -> bool:
    """Return whether a job's tracking link offers a safety report."""
    return safety_reports.can_report_from_link(market.state, job, now_us)


def former_names(market: Market, person_id: str) -> list[str]:
    """Return the pseudonyms whose sanctions and blocks apply to a person, newest first."""
    return market.state.standing.former_names.get_pseudonyms(person_id)


def completed_erasure(market: Market, pseudonym: str) -> int | None:
    """Return how many events an erasure rewrote, or None unless it was completed recently."""
    erasure = market.state.erasures.completed.get(pseudonym)
    return None if erasure is None else erasure[0]


def find_admission(market: Market, courier_id: str) -> pb.Admission | None:
    """Return a courier's admission, or None."""
    return market.state.people.admissions.get(courier_id)


def new_couriers(market: Market) -> dict[str, int]:
    """Return the admitted or listed couriers who have never been online, each mapped to a pagination index."""
    state = market.state
    listed_ids = (person_id for person_id, profile in state.people.profiles.items() if Role.COURIER in profile.roles)
    person_ids = dict.fromkeys([*state.people.admissions, *listed_ids])
    return {person_id: index for index, person_id in enumerate(person_ids) if person_id not in state.couriers}


def admission_problems(market: Market, courier_id: str, now_us: int) -> list[str]:
    """Return the reasons a courier cannot go online, one sentence per missing or expired document."""
    return list(courier_state.iter_admission_problems(market.state.policy, find_admission(market, courier_id), now_us))


def check_erasable(market: Market, person_id: str) -> None:
    """Raise WrongState if a person is online or has an unfinished job, active series, open account or open review."""
    personal_data.check_erasable(market.state, person_id)


def check_not_reviewed(market: Market, person_id: str) -> None:
    """Raise WrongState if an open review is about the person, or involves their decision or opinion."""
    personal_data.check_not_reviewed(market.state, person_id)


# --- Balances


def open_accounts(market: Market) -> Mapping[str, Mapping[pb.Account.ValueType, pb.AccountBalance]]:
    """Return the accounts with a non-zero balance, keyed by person ID and then by account."""
    return market.state.payments.balances


def posted_cash(market: Market, courier_id: str) -> int:
    """Return the cash that a courier has collected and not yet handed in, in minor units."""
    return -get_account_balances(market.state.payments.balances, courier_id)[pb.ACCOUNT_COURIER_CASH]


def balance(market: Market, person_id: str) -> pb.PersonBalance:
    """Return a copy of a person's balance, including any postponed erasure. Unknown people have a zero balance."""
    state = market.state
    person_balance = pb.PersonBalance(
        person_id=person_id, accounts=get_open_accounts(state.payments.balances, person_id)
    )
    person_balance.balance.currency_code = state.policy.currency_code
    person_balance.balance.minor_units = saturate(
        sum(account.balance.minor_units for account in person_balance.accounts)
    )

    erasure = state.erasures.postponed.get(person_id)
    if erasure is None:
        return person_balance

    if person_balance.accounts:
        debt = format_person_balance(person_balance, "owe", "are owed")
        reason = f"Your data is erased once an operator has settled or released your account: you {debt}."
    else:
        reason = (
            "Nothing is due. Your data is erased once no shift, job, late report, series, review or held money "
            "concerns you."
        )
    person_balance.postponed_erasure.CopyFrom(
        pb.PostponedErasure(request_time=erasure.request_time, due_time=erasure.due_time, reason=reason)
    )
    return person_balance


def postponed_erasures(market: Market) -> Collection[str]:
    """Return the IDs of the people whose erasure requests are still pending."""
    return market.state.erasures.postponed.keys()


def hourly_couriers(market: Market) -> list[pb.Courier]:
    """Return the couriers whose current or most recent shift is paid by the hour."""
    columns = market.state.columns
    return [market.state.couriers[columns.ids[number]] for number in sorted(columns.hourly)]


def couriers_keeping_goods(market: Market) -> list[pb.Courier]:
    """Return the couriers who are offline but still have jobs."""
    columns = market.state.columns
    numbers = np.flatnonzero((columns.end_us != 0) & (columns.jobs == 0))
    return [market.state.couriers[courier_id] for courier_id in courier_ids(market, numbers)]


def couriers_on_break(market: Market) -> list[str]:
    """Return the IDs of the couriers who are on a break."""
    return courier_ids(market, np.flatnonzero(market.state.columns.on_break))


def quiet_since_us(market: Market, courier_id: str, now_us: int) -> int:
    """Return the market time of an online hourly courier's last activity if they have gone quiet, otherwise 0."""
    if not (market.state.is_online(courier_id) and market.state.is_hourly(courier_id)):
        return 0
    return courier_state.find_quiet_start_s(market.state.couriers[courier_id], now_us // SECOND) * SECOND


def couriers_in_shift(market: Market) -> Ints:
    """Return the sorted numbers of all on-shift couriers, including those who cannot currently receive an offer."""
    columns = market.state.columns
    return np.flatnonzero(columns.available | columns.has_offer | columns.jobs | columns.on_break)


def list_held_job_ids(market: Market, numbers: Ints) -> list[str]:
    """Return the IDs of the jobs that these couriers have accepted and not yet finished."""
    state = market.state
    busy_numbers = numbers[state.columns.jobs[numbers] > 0].tolist()
    return [job_id for number in busy_numbers for job_id in state.couriers[state.columns.ids[number]].job_ids]


def is_awaited(market: Market, courier_id: str) -> bool:
    """Return whether anybody is waiting for a courier. That is so unless all of their stops let riders out."""
    jobs = market.state.jobs
    plan = market.state.couriers[courier_id].plan
    return any(stop.purpose == PICKUP or jobs[stop.job_id].kind != pb.JOB_KIND_RIDE for stop in plan)


def is_near_queue(market: Market, courier_id: str) -> bool:
    """Return whether a courier is in a zone queue or could soon join one, so that their turn depends on fresh fixes."""
    state = market.state
    if not state.zones.queue_names or state.phones is None:
        return False
    if courier_id in state.zone_queues.zone_of:
        return True

    latitude_e7, longitude_e7 = state.phones.positions_e7(np.array([state.courier_index[courier_id]]))
    return state.zones.has_queue_within(from_e7(latitude_e7.item()), from_e7(longitude_e7.item()), QUEUE_APPROACH_M)


def is_paid_by_hour(market: Market, courier_id: str) -> bool:
    """Return whether a courier's current or next shift is paid by the hour."""
    return market.state.will_be_hourly(courier_id)


def policy_for(market: Market, person_id: str, policy: pb.Policy | None = None) -> pb.Policy:
    """Return a copy of a policy (by default, the current one) with the hourly wage for a person's next shift."""
    own_policy = copy_message(policy or market.state.policy)
    own_policy.employment.hourly_wage = market.state.next_hourly_wage(person_id, policy)
    return own_policy


def accepts_positions(market: Market, courier_id: str) -> bool:
    """Return whether the market accepts a courier's position updates.

    Updates are accepted while the courier is working, and for a while after they lose a job because their phone went
    silent. In that case, the positions serve as evidence for a late report.
    """
    state = market.state
    courier = market.state.couriers.get(courier_id)
    if courier is None:
        return False
    if courier.state != pb.COURIER_STATE_OFFLINE:
        return not courier.HasField("break_start_time")

    # Ignore jobs lost before the latest shift started, because the courier has since gone offline by choice.
    since_us = max(timestamp_us(courier.online_time), state.outages.add_uptime(state.time_us, -LATE_REPORT_US))
    interrupted_jobs = (*state.incidents.interrupted.values(), *state.incidents.reported_late.values())
    return any(
        row.courier_id == courier_id and not row.needs_operator and timestamp_us(row.time) > since_us
        for row in interrupted_jobs
    )


def works_since(market: Market, courier_id: str, time_us: int) -> bool:
    """Return whether a courier has been online without a break since the given market time."""
    courier = market.state.couriers.get(courier_id)
    if courier is None or courier.state == pb.COURIER_STATE_OFFLINE:
        return False
    if courier.HasField("break_start_time") or time_us < timestamp_us(courier.break_end_time):
        return False
    return timestamp_us(courier.online_time) <= time_us


# --- Devices (times are wall-clock times in microseconds)


def find_device(market: Market, device_id: str, wall_us: int) -> pb.KeptDevice | None:
    """Return an open invitation or invited device with its token hashes, or None."""
    return access.find_device(market.state, device_id, wall_us)


def devices(market: Market, person_id: str, wall_us: int) -> list[pb.Device]:
    """Return a person's open invitations, invited devices and keys, oldest first."""
    return access.get_devices(market.state, person_id, wall_us)


def is_tracker(market: Market, device_id: str) -> bool:
    """Return whether a device is a courier's tracker app, which only sends positions."""
    record = market.state.access.devices.get(device_id)
    return record is not None and record.device.kind == pb.DEVICE_KIND_TRACKER_KEY


def has_invited_device(market: Market, role: Role, wall_us: int) -> bool:
    """Return whether anyone with this role has redeemed an invitation on a device that is still valid."""
    for device_id in market.state.access.devices:
        record = access.find_device(market.state, device_id, wall_us)
        if record and record.device.kind == pb.DEVICE_KIND_INVITED and role in record.device.roles:
            return True
    return False


def revocation_note(market: Market, event: pb.Event) -> pb.Event | None:
    """Return the note that lets a restore repeat a recent event, if it took away access or used up an invitation."""
    record = market.state.access.devices.get(event.token_renewed.device_id)
    if record is not None and record.device.sign_in_time != event.token_renewed.wall_time:
        return None
    return revocations.to_note(market.state.secret, event)


def is_signed_out(market: Market, person_id: str, device_id: str, signed_in_us: int, is_stated: bool) -> bool:
    """Return whether a sign-out invalidates the tokens of a device that signed in at ``signed_in_us``."""
    return access.is_signed_out(market.state, person_id, device_id, signed_in_us, is_stated)
