"""A quarantined subject waits longer after each failure, is logged once, and returns when it works."""

import dataclasses
import logging

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.market import queries
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.quarantine import NO_QUARANTINE, QuarantinedItems
from dispatcher.market.state.rules import RULES
from geo.positions.live_index import LiveIndex
from gig.v1 import pb
from services.ingest import intake as locations
from services.ingest.device_clocks import DeviceClocks
from services.runtime.failures import FIRST_BACK_OFF_S, LOG_AGAIN_AFTER_S, MAX_BACK_OFF_S, Failures, Loop
from services.worker.dispatch.quarantine import Quarantine
from tests.support.kit import MarketHarness

JOB = QuarantinedItems(jobs=frozenset({"j1"}))


class Wall:
    """A wall clock that only the test moves."""

    def __init__(self) -> None:
        self.at = 0.0
        self.failures = Failures(lambda: self.at)
        self.quarantine = Quarantine(Loop.ROUND, self.failures, lambda: 0)

    def fail(self, items: QuarantinedItems = JOB, **how: bool) -> None:
        self.quarantine.add(items, OverflowError("of ann"), "testing", **how)


def test_the_pause_doubles_up_to_its_limit() -> None:
    wall = Wall()
    pauses = []
    for _ in range(12):
        wall.fail()
        pauses.append(wall.quarantine.incidents[JOB].back_off.left_s(wall.at))
        assert wall.quarantine.get_paused_items() == JOB
        wall.at += pauses[-1]
        assert not wall.quarantine.get_paused_items()
    assert pauses[:3] == [FIRST_BACK_OFF_S, 2 * FIRST_BACK_OFF_S, 4 * FIRST_BACK_OFF_S]
    assert pauses[-1] == MAX_BACK_OFF_S


def test_an_incident_is_logged_once_without_personal_text(caplog) -> None:
    wall = Wall()
    item = QuarantinedItems(deadlines=frozenset({(Due.PERIOD, "ann-hills")}))
    with caplog.at_level(logging.ERROR):
        for _ in range(3):
            wall.fail(item)
    error, incident = caplog.messages
    assert "OverflowError" in error
    assert wall.quarantine.incidents[item].incident_id in incident
    assert error.split()[1].rstrip(":") in incident
    for text in ("ann-hills", "of ann"):
        assert text not in caplog.text


def test_a_repeated_error_is_always_counted_but_rarely_logged(caplog) -> None:
    """If a table is missing, the rows of every event fail with the same error."""
    wall = Wall()
    with caplog.at_level(logging.ERROR):
        for number in range(400):
            wall.at = number * LOG_AGAIN_AFTER_S / 200
            try:
                raise OverflowError(number)
            except OverflowError as error:
                wall.failures.report(Loop.TABLES, error, "writing rows")
    assert len(caplog.messages) == 2
    assert "test_quarantine.py" in caplog.messages[0]
    assert wall.failures.counts["tables"] == 400


def test_an_item_that_failed_in_an_offer_returns_after_an_offer_or_a_long_time() -> None:
    wall = Wall()
    wall.fail(in_offer=True)
    wall.at += 2
    wall.quarantine.release(NO_QUARANTINE)
    assert JOB in wall.quarantine.incidents
    wall.quarantine.release(NO_QUARANTINE, offered=JOB)
    assert not wall.quarantine.incidents
    wall.fail(in_offer=True)
    wall.at += MAX_BACK_OFF_S + 2
    wall.quarantine.release(NO_QUARANTINE)
    assert not wall.quarantine.incidents


def test_every_kind_of_item_has_a_sentence() -> None:
    wall = Wall()
    harness = MarketHarness()
    harness.online("x")
    couriers = frozenset({queries.courier_number(harness.market, "x")})
    wall.fail(QuarantinedItems(frozenset({"x"}), couriers, frozenset((kind, "x") for kind in Due)))
    assert len(wall.quarantine.incidents) == 2 + len(Due)
    for incident in wall.quarantine.incidents.values():
        subject, sentence = incident.describe(harness.market)
        assert subject == "x"
        assert sentence.endswith(f"incident {incident.incident_id} in the server log.")


# Commands of the market itself, or of whoever has a link.
OF_NOBODY = (
    commands.CheckDue,
    commands.ObserveQueues,
    commands.CompleteErasure,
    commands.RepeatSignOuts,
    commands.ReportFromLink,
)


@pytest.mark.parametrize("kind", [kind for kind in RULES if kind not in OF_NOBODY])
def test_every_command_of_a_person_names_its_author(kind) -> None:
    kind = pb.InterveneRequest if isinstance(kind, int) else kind
    if dataclasses.is_dataclass(kind):
        request = kind(**{field.name: field.name for field in dataclasses.fields(kind)})
    else:
        request = kind(**{field.name: field.name for field in kind.DESCRIPTOR.fields if field.name.endswith("_id")})
    assert Command(request).author


@pytest.mark.parametrize("bad", [set(), {3}, {0, 4}, {0, 1, 2, 3, 4}])
def test_only_the_batches_that_fail_are_refused(bad, monkeypatch) -> None:
    columns = locations._to_columns
    index = LiveIndex()
    refused = []
    reported = []

    def broken(shaped):
        if bad.intersection(item.courier_number for item in shaped):
            raise OverflowError
        return columns(shaped)

    monkeypatch.setattr(locations, "_to_columns", broken)
    clocks = DeviceClocks(lambda _number: 0)
    intake = locations.LocationIntake(index, clocks, reported.append)
    for number in range(5):
        batch = pb.LocationBatch(latitudes=[40.0], longitudes=[-73.0])
        intake.add(
            locations.PendingBatch(
                courier_number=number,
                batch=batch,
                received_ms=1000,
                refuse=lambda *_fault, number=number: refused.append(number),
            )
        )
    intake.drain()
    assert set(refused) == bad
    assert len(reported) == len(bad)
    assert {number for number in range(5) if index.last_ms(number) == 1000} == set(range(5)) - bad
