"""Create and register the Gymnasium environment. Gymnasium is an optional dependency."""

from collections.abc import Mapping
from dataclasses import replace
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from load_tests.api.comparing import Variant, check_arguments, load_variants, to_behaviour_name
from load_tests.api.inputs import read_trace
from load_tests.experiments import preparing
from load_tests.experiments.provenance import pack_plugins, unpack_plugins
from load_tests.simulation.replay.scenario import Scenario, prepare_scenario
from load_tests.simulation.replay.window import parse_window
from load_tests.traces.errors import ExperimentError
from load_tests.traces.reading import Trace
from services.runtime.extras import install_advice

if TYPE_CHECKING:
    from load_tests.simulation.environment import DispatchEnv

ENVIRONMENT_ID = "GigDispatch-v0"
HAS_GYMNASIUM = find_spec("gymnasium") is not None

if HAS_GYMNASIUM:
    import gymnasium

    gymnasium.register(ENVIRONMENT_ID, entry_point="gig.research:environment")


def environment(
    trace: Trace | str | Path,
    variant: Variant | str | None = None,
    *,
    reward: str | Mapping[str, float],
    behaviour: str | Path | None = None,
    window: str | None = None,
    jobs: int = 8,
    candidates: int = 4,
) -> "DispatchEnv":  # noqa: UP037 (inspect.signature would evaluate the name)
    """Create a Gymnasium environment in which an agent controls each matching round. Requires the `gym` extra.

    ``gymnasium.make("gig.research:GigDispatch-v0", ...)`` accepts the same arguments as keywords.

    Args:
        trace: A trace or the path to one.
        variant: See ``replay``. It must not include a matcher.
        reward: The measure to maximise, named as in ``Results.measures``, or a mapping from measure names to weights.
        behaviour: The behaviour model; see ``compare``.
        window: The measurement window; see ``compare``.
        jobs: The number of jobs the agent observes, oldest first.
        candidates: The number of candidates the agent observes per job, cheapest first.

    Returns:
        The environment. Actions and observations are float32 vectors with values from -1 to 1. Each job has one slot
        per candidate and one for waiting, so slots = jobs * (candidates + 1). Actions have shape (slots,).
        Observations have 11 features per slot, giving shape (slots * 11,).

    Raises:
        ModuleNotFoundError: Gymnasium is not installed.
        TraceError: The trace or behaviour file cannot be read.
        PolicyError: The policy is invalid or incompatible with the trace.
        PluginError: A plugin fails, or cannot be loaded or copied.
        ExperimentError: The variant has a matcher, or another argument is invalid.

    Example::

        env = research.environment(trace, reward={"service_rate": 1, "Deadhead share": -0.5})
        observation, info = env.reset(seed=1)
        observation, reward, terminated, truncated, info = env.step(env.action_space.sample())
    """
    if not HAS_GYMNASIUM:
        raise ModuleNotFoundError(
            f"the environment needs gymnasium, which is not installed. {install_advice('gym')}",
            name="gymnasium",
        )

    from load_tests.simulation.environment import DispatchEnv

    variants = [Variant("agent") if variant is None else variant]
    check_arguments(trace, variants)
    loaded_trace = trace if isinstance(trace, Trace) else read_trace(trace)
    (agent_variant,) = load_variants(variants, loaded_trace)
    agent_variant = preparing.adapt_floors(agent_variant, loaded_trace)
    if agent_variant.plugins.matcher is not None:
        raise ExperimentError("variant: the agent decides each round, so remove the matcher")

    behaviour_model = preparing.choose_behaviour(loaded_trace, to_behaviour_name(behaviour))
    measured = parse_window(window, loaded_trace, agent_variant.policy)
    # As with replays, each episode gets its own copy of the plugins.
    plugins = pack_plugins(agent_variant.plugins)

    def build_scenario(seed: int) -> Scenario:
        return prepare_scenario(
            loaded_trace, agent_variant.policy, behaviour_model, seed, plugins=unpack_plugins(plugins), window=measured
        )

    env = DispatchEnv(build_scenario, reward, jobs, candidates)

    # Gymnasium needs the spec to make copies of the environment.
    arguments = {"trace": trace, "variant": variant, "reward": reward, "behaviour": behaviour, "window": window}
    env.spec = replace(gymnasium.spec(ENVIRONMENT_ID), kwargs=arguments | {"jobs": jobs, "candidates": candidates})
    return env
