"""Viewers of the live page get the newest picture."""

from __future__ import annotations

import asyncio

from services.calls.worker import Picture
from services.edge.pages.live_feed import Frame, Frames, interval_after


def frame(time_s: int) -> Frame:
    return Frame.of(Picture(market={"time": time_s, "cells": [], "surge": []}))


async def test_a_new_viewer_need_not_wait_for_the_next_picture() -> None:
    frames, present = Frames(), frame(1)
    await frames.send(present, viewers=0, fresh_for_s=3600.0)
    assert await anext(frames.each()) is present


async def test_a_viewer_who_comes_back_later_does_not_get_an_old_picture() -> None:
    frames, present = Frames(), frame(2)
    await frames.send(frame(1), viewers=0, fresh_for_s=0.0)
    viewer = asyncio.create_task(anext(frames.each()))
    await asyncio.sleep(0)
    await frames.send(present, viewers=1, fresh_for_s=0.0)
    assert await viewer is present


async def test_the_end_of_the_server_ends_every_feed() -> None:
    frames = Frames()
    viewer = asyncio.create_task(anext(frames.each(), None))
    await asyncio.sleep(0)
    await frames.end()
    assert await viewer is None


def test_costly_pictures_come_less_often_but_one_slow_picture_does_not_freeze_the_page() -> None:
    assert [interval_after(cost_s) for cost_s in (0.001, 0.1, 3.0)] == [1.0, 4.0, 10.0]
