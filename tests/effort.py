"""Fail if a fixed small replay makes more function calls than recorded. `make check` runs this.

Unlike a time, the count does not depend on the machine or its load. CONTRIBUTING.md says when to change it.
"""

from cProfile import Profile

from dispatcher import policy
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.generated import generate_day

# With Python 3.14 and the locked libraries.
RECORDED_CALLS = 888_198
ALLOWED_GROWTH = 0.05


def calls_of_replay() -> int:
    """Return the number of function calls in the replay of a generated hour with 300 requests and 100 couriers."""
    day = generate_day(300, 100, seed=7, hours=(17, 18))
    scenario = prepare_scenario(day, policy.load(policy.DEFAULT), settings.load("fixed"), seed=7)
    with Profile() as profile:
        replay_day(scenario, keeps_jobs=False)
    return sum(function.callcount for function in profile.getstats())


if __name__ == "__main__":
    calls_of_replay()  # imports modules and fills caches
    calls = calls_of_replay()
    growth = calls / RECORDED_CALLS - 1
    print(f"The replay makes {calls:,} function calls: {growth:+.1%} against the record.")
    if growth > ALLOWED_GROWTH:
        raise SystemExit(f'That is more than {ALLOWED_GROWTH:+.0%}. See "Speed" in CONTRIBUTING.md.')
