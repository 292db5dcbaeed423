"""Tools for research and load tests: traces, replays, experiments, live demonstrations and benchmarks."""

# The commands of this package in the list of `gig --help`, which imports none of them.
# A star marks those that import libraries of the extra `research`.
COMMAND_HELP = {
    "behaviour": "Show the models of how couriers and clients act. *",
    "bench": "Run benchmarks on this machine. *",
    "calibrate": "Fit tariffs and the fleet to a trace, and show the error. *",
    "cluster": "See a cluster's processes, move markets, or play a demo.",
    "counterfactual": "Replay a market's log with one change. *",
    "demo": "Play a simulated city, with links to its pages.",
    "load": "Play a recorded day against a running server. *",
    "replay": "Replay a recorded day under one or more policies. *",
    "sweep": "Vary the parameters of a policy over a recorded day. *",
    "trace": "Describe, convert or generate traces: recorded days. *",
}
