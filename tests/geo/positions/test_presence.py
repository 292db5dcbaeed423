"""A courier leaves a zone only after a longer absence, not after a few positions outside."""

import numpy as np

from geo.positions.presence import NOWHERE, Presence

GRACE_MS = 60_000
ONE = np.array([7])


def counted(presence: Presence, zone: int, now_s: float) -> int:
    return int(presence.observe(ONE, np.array([zone]), round(now_s * 1000), GRACE_MS)[0])


def test_a_courier_enters_at_once_and_may_briefly_be_outside() -> None:
    presence = Presence()
    assert counted(presence, NOWHERE, 0) == NOWHERE
    assert counted(presence, 2, 5) == 2
    assert counted(presence, NOWHERE, 30) == 2
    assert counted(presence, 2, 60) == 2
    assert counted(presence, NOWHERE, 119) == 2


def test_a_courier_leaves_after_the_grace_time() -> None:
    presence = Presence()
    counted(presence, 2, 0)
    assert counted(presence, NOWHERE, 61) == NOWHERE
    assert counted(presence, 3, 62) == 3


def test_a_courier_can_start_in_a_zone() -> None:
    presence = Presence()
    presence.start(7, 1, 0)
    assert counted(presence, NOWHERE, 30) == 1
