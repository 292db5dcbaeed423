"""Decide which messages on a courier's stream should also trigger a push notification.

Notifications are sent even if the app is connected, because a locked phone can keep a stream open without reading it.
"""

from collections.abc import Sequence

from dispatcher.core.times import timestamp_us
from dispatcher.explain.alerts import Alert
from dispatcher.market.couriers.decide import SILENT_PHONE
from gig.v1 import pb
from services.worker.host.applied_event import AppliedEvent

# Alerts for events that do not require an answer. None means no alert. Other notices default to Alert.MESSAGE.
_ALERT_BY_EVENT = {
    "job_cancelled": Alert.CANCELLATION,
    "job_handed_over": Alert.CHANGE,
    "stop_changed": Alert.CHANGE,
    "courier_offline": None,
    "nudge_sent": None,
    "work_reported_late": None,
}

SentMessage = tuple[AppliedEvent, pb.ConnectResponse]


def choose_alerts(messages: Sequence[SentMessage], *, is_employed: bool) -> dict[Alert, int]:
    """Choose the alerts for a courier's messages from one commit. Map each to its expiry in market time, or 0."""
    alerts: dict[Alert, int] = {}
    closed_offers = (message.offer_closed for _, message in messages)
    accepted_ids = {offer.offer_id for offer in closed_offers if offer.outcome == pb.OFFER_OUTCOME_ACCEPTED}

    for applied, message in messages:
        kind = message.WhichOneof("message")
        match kind:
            case "offer" | "reservation_offer":
                offer = message.offer if kind == "offer" else message.reservation_offer.offer
                is_agreed = offer.offer_id in accepted_ids
                until_us = 0 if is_agreed else timestamp_us(offer.expire_time)
                if is_agreed or is_employed:
                    alerts[Alert.ASSIGNMENT] = until_us
                elif kind == "offer":
                    alerts[Alert.OFFER] = until_us
                else:
                    alerts[Alert.RESERVATION] = until_us
            case "confirmation_request":
                alerts[Alert.CONFIRMATION] = timestamp_us(message.confirmation_request.confirm_by_time)
            case "change" if message.change.state == pb.JOB_CHANGE_STATE_ASKED:
                alerts[Alert.CHANGE_REQUEST] = timestamp_us(message.change.expire_time)
            case "notice" if _is_unexpected(applied.event.courier_offline):
                alerts[Alert.OFFLINE] = 0
            case "job" | "notice" if not _is_by_courier(applied):
                default = Alert.MESSAGE if kind == "notice" else None
                if alert := _ALERT_BY_EVENT.get(applied.kind, default):
                    alerts[alert] = 0

    if len(alerts) > 1:  # an operator's action is accompanied by a notice, but the phone should only ring once
        alerts.pop(Alert.MESSAGE, None)
    return alerts


def _is_unexpected(offline: pb.CourierOffline) -> bool:
    """Return whether the shift probably ended without the courier's knowledge."""
    return offline.reason == SILENT_PHONE or offline.shift.needs_check


def _is_by_courier(applied: AppliedEvent) -> bool:
    body = getattr(applied.event, applied.kind)
    return getattr(body, "by", None) == pb.ACTOR_COURIER
