"""Collect a courier's positions and offers for a data export from the event log, since no projection stores them."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import IO, Any

import numpy as np
from google.protobuf.json_format import MessageToDict

from dispatcher.explain.privacy import copy_offer_for_courier, redact_closed_offer
from dispatcher.languages.reasons import copy_with_sentences, format_record_reason
from dispatcher.market.state.positions import decode_moved_numbers, decode_moves_e7
from dispatcher.measures.records.distance_tracker import compute_step_metres
from geo.units import E7, from_e7
from gig.v1 import pb
from services.worker.privacy.work_log import extract_own_part

Row = dict[str, Any]


@dataclass(slots=True, kw_only=True)
class CourierTrail:
    """Writes one courier's positions, offers and work log as JSON Lines.

    Call ``add`` with the events in log order, then call ``finish``.

    Attributes:
        dropoffs: The drop-off coordinates of the courier's jobs, in degrees, by job ID.
        last_dropoff: The latest drop-off, which is cleared once the next position has been written.
        number: The courier's number.
        latitude_e7: The latitude of the courier's last position.
        longitude_e7: The longitude of the courier's last position.
        open_offers: The rows for unanswered offers, by offer ID.
    """

    person_id: str
    locations: IO[str]
    offers: IO[str]
    work_log: IO[str]
    dropoffs: Mapping[str, tuple[float, float]]
    last_dropoff: tuple[float, float] | None = None
    planar: bool = False
    number: int = 0
    latitude_e7: int = 0
    longitude_e7: int = 0
    open_offers: dict[str, Row] = field(default_factory=dict)

    def add(self, bodies: Sequence[bytes]) -> None:
        """Process serialised events, ignoring those that do not concern the courier."""
        for body in bodies:
            self._add_event(pb.Event.FromString(body))

    def _add_event(self, event: pb.Event) -> None:
        own_event = extract_own_part(event, self.person_id)
        if own_event is not None:
            self._write(self.work_log, MessageToDict(own_event, preserving_proto_field_name=True))

        match event.WhichOneof("body"):
            case "policy_set":
                self.planar = event.policy_set.policy.travel.HasField("planar")
            case "job_completed" if event.job_completed.courier_id == self.person_id:
                self.last_dropoff = self.dropoffs.get(event.job_completed.job_id)
            case "courier_online" if event.courier_online.courier_id == self.person_id:
                online = event.courier_online
                self.last_dropoff = None
                self.number = online.courier_number
                self.latitude_e7 = online.latitude_e7
                self.longitude_e7 = online.longitude_e7
                self._write_location(event)
            case "round_settled" if self.number:
                self._add_round(event)
            case "offer_made" if event.offer_made.offer.courier_id == self.person_id:
                offer = copy_offer_for_courier(event.offer_made.offer)
                redact_closed_offer(offer)
                self.open_offers[offer.offer_id] = {
                    "offer": MessageToDict(copy_with_sentences(offer), preserving_proto_field_name=True)
                }
            case "offer_answered" if event.offer_answered.courier_id == self.person_id:
                answer = event.offer_answered
                row = self.open_offers.pop(answer.offer_id, {})
                row["outcome"] = pb.OfferOutcome.Name(answer.outcome)
                row["reason"] = format_record_reason(answer)
                row["answer_time"] = event.time.ToJsonString()
                self._write(self.offers, row)

    def _add_round(self, event: pb.Event) -> None:
        """Write the courier's new position if they moved in this round."""
        numbers = decode_moved_numbers(event.round_settled)
        index = int(np.searchsorted(numbers, self.number))
        if index < numbers.size and numbers[index] == self.number:
            latitude, longitude = decode_moves_e7(event.round_settled)[:, index].tolist()
            self.latitude_e7 += latitude
            self.longitude_e7 += longitude
            self._write_location(event)

    def _write_location(self, event: pb.Event) -> None:
        row: Row = {
            "time": event.time.ToJsonString(),
            "latitude": from_e7(self.latitude_e7),
            "longitude": from_e7(self.longitude_e7),
            "sequence": event.sequence,
        }

        if self.last_dropoff is not None:
            # The measures include this distance from the client's exact address, but the export omits the address.
            here = np.array([[self.latitude_e7], [self.longitude_e7]], np.float64)
            metres = compute_step_metres(np.array(self.last_dropoff)[:, None] * E7, here, self.planar)
            row["from_dropoff_metres"] = float(metres[0])
            self.last_dropoff = None

        self._write(self.locations, row)

    def finish(self) -> None:
        """Write the offers that were never answered."""
        for row in self.open_offers.values():
            self._write(self.offers, row)

    @staticmethod
    def _write(file: IO[str], row: Row) -> None:
        file.write(json.dumps(row) + "\n")
