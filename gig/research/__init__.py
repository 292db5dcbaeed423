"""Replay recorded days under different policies or your own algorithms, and compare the results.

Example::

    from gig import research

    trace = research.generate_trace(requests=15, couriers=8, hours=(17, 18))
    results = research.compare(trace, ["plain", "greedy"], seeds=3)
    print(results)

A ``Variant`` can include plugins. The ``matching``, ``pricing``, ``advice`` and ``behaviour`` modules provide the input
and output types and the built-in implementation for each kind of plugin.

Invalid input raises ``TraceError`` (for a trace or behaviour file), ``PolicyError``, ``PluginError`` or
``ExperimentError`` (for any other argument).
"""

from gig._imports import require_own_packages

require_own_packages()

try:
    from dispatcher.core.errors import PolicyError
    from dispatcher.core.plugins import PluginError
    from gig.research import advice, behaviour, matching, practices, pricing
    from gig.v1.policy_pb2 import Policy
    from load_tests.api.auditing import audit
    from load_tests.api.comparing import Variant, compare, replay
    from load_tests.api.inputs import generate_trace, load_policy, read_trace
    from load_tests.api.learning import environment
    from load_tests.api.results import Results
    from load_tests.traces.errors import ExperimentError, TraceError
    from load_tests.traces.reading import Trace
    from services.audit.results import Audit, Finding
except ModuleNotFoundError as error:
    from services.runtime.extras import install_advice

    raise ModuleNotFoundError(
        f"gig.research needs {error.name}, which is not installed. {install_advice('research')}",
        name=error.name,
    ) from None

__all__ = [
    "Audit",
    "ExperimentError",
    "Finding",
    "PluginError",
    "Policy",
    "PolicyError",
    "Results",
    "Trace",
    "TraceError",
    "Variant",
    "advice",
    "audit",
    "behaviour",
    "compare",
    "environment",
    "generate_trace",
    "load_policy",
    "matching",
    "practices",
    "pricing",
    "read_trace",
    "replay",
]
