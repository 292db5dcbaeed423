"""A replay depends on its seed, and not on the process that runs it."""

import subprocess
import sys
from pathlib import Path


def test_only_the_same_seed_gives_the_same_log_in_another_process(short_day_folder: Path) -> None:
    script = """
import sys
from pathlib import Path
from dispatcher import policy
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.traces.reading import read_trace
trace = read_trace(Path(sys.argv[1]))
for seed in map(int, sys.argv[2:]):
    scenario = prepare_scenario(trace, policy.load("city"), settings.load("lively"), seed)
    print(replay_day(scenario)[0].sha256)
"""
    hashes = [
        subprocess.run(
            [sys.executable, "-c", script, str(short_day_folder), *seeds],
            capture_output=True,
            text=True,
            check=True,
            env={"PYTHONHASHSEED": salt},
        ).stdout.split()
        for salt, seeds in (("1", ("1", "2")), ("2", ("1",)))
    ]

    (first, other), (again,) = hashes
    assert first == again
    assert first != other
