"""A job that a free courier can take is offered, for any waiting time and any weights of the policy."""

from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness

WEIGHTS = [field.name for field in pb.CostWeights.DESCRIPTOR.fields]
NEAR = (40.751, -73.981)


def weighted(name: str = "plain", **weights: float) -> pb.Policy:
    """Return the preset with these weights. Jobs expire only after a week."""
    chosen = policy.load(name)
    chosen.jobs.max_wait.seconds = 7 * 86_400
    for weight, value in weights.items():
        setattr(chosen.matching.weights, weight, value)
    return policy.validate_policy(chosen)


def test_a_job_that_waited_900_seconds_is_offered_if_lateness_outweighs_age() -> None:
    harness = MarketHarness(weighted(lateness=2.0, job_age=1.0, unmatched=600.0))
    harness.place(pickup=HERE)
    harness.wait(900)
    harness.online("bo", NEAR)
    harness.round()
    assert harness.state() == "OFFERED"


@given(
    name=st.sampled_from(["plain", "shared", "cargo-pooled"]),
    weights=st.dictionaries(st.sampled_from(WEIGHTS), st.sampled_from([0.0, 1.0, 1000.0]) | st.floats(0, 1000)),
    waited_s=st.sampled_from([0, 900, 40_000, 500_000]),
)
def test_every_valid_policy_offers_a_job_to_the_free_courier_next_to_it(name, weights, waited_s) -> None:
    try:
        chosen = weighted(name, **weights)
    except PolicyError:
        return
    chosen.matching.ClearField("promise")
    harness = MarketHarness(chosen)
    harness.place()
    harness.wait(waited_s)
    harness.online("bo", NEAR)
    harness.round()
    assert harness.state() == "OFFERED"
