"""Every kind of plugin works with every behaviour preset."""

from dataclasses import fields
from pathlib import Path

import pytest

from dispatcher.core.plugins import Plugins
from gig import research
from load_tests.simulation.behaviour.settings import list_presets

PLUGINS = {
    "matcher": lambda problem: research.matching.best_routes(problem, problem.candidates.seconds),
    "pricing": lambda _trip: (1000, 9000),
    "pay": lambda offer: offer.pay + offer.courier.number,
    "advice": research.advice.towards_surge,
    # Only reserve couriers work, if the preset has any.
    "behaviour": lambda choice: (
        float(choice.is_reserve)
        if choice.kind == "work" and choice.model
        else research.behaviour.built_in_behaviour(choice)
    ),
}


@pytest.mark.parametrize("preset", list_presets())
def test_a_replay_calls_every_kind_of_plugin_and_completes_jobs(preset: str, tmp_path: Path) -> None:
    def record_calls(kind: str):
        def call(problem):
            (tmp_path / kind).touch()  # a replay works on copies of its plugins
            return PLUGINS[kind](problem)

        return call

    trace = research.generate_trace(requests=8, couriers=4, hours=(17, 18))
    policy = research.load_policy("city", {"matching.batch_window": "60s", "surge.tick": "300s"})
    variant = research.Variant("plugins", policy, **{kind: record_calls(kind) for kind in PLUGINS})

    result = research.replay(trace, variant, behaviour=preset)

    assert {path.name for path in tmp_path.iterdir()} == {field.name for field in fields(Plugins)}
    workers = result.jobs["courier_id"].drop_nulls()
    assert len(workers)
    assert workers.str.ends_with("-reserve").all() == (preset == "reactions")
