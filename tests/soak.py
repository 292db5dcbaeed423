"""Run the stateful models with fresh seeds, because the tests always repeat the same few examples.

Usage: python -m tests.soak [SECONDS [FIRST_SEED]]. To reproduce a failure, pass 0 seconds and its seed.
"""

import random
import sys
import time
from collections import Counter

from hypothesis import HealthCheck, Phase, seed, settings
from hypothesis.stateful import run_state_machine_as_test

from tests.dispatcher.market.engine.test_collusion_model import Collusion, MovingCollusion
from tests.dispatcher.market.engine.test_employment_model import EmploymentModel
from tests.dispatcher.market.engine.test_market_model import MarketModel

STEPS = {MarketModel: 60, EmploymentModel: 60, Collusion: 30, MovingCollusion: 20}


def run_models(number: int) -> None:
    print(f"Running the stateful models with seed {number}", flush=True)
    for model, steps in STEPS.items():
        options = settings(
            max_examples=10,
            stateful_step_count=steps,
            phases=[Phase.generate],
            database=None,
            deadline=None,
            suppress_health_check=list(HealthCheck),
        )
        run_state_machine_as_test(seed(number)(lambda model=model: model(Counter())), settings=options)


def main(seconds: int = 180, first_seed: int | None = None) -> None:
    end_s = time.monotonic() + seconds
    number = random.randrange(10**9) if first_seed is None else first_seed
    run_models(number)
    while time.monotonic() < end_s:
        number += 1
        run_models(number)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
