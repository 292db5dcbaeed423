"""Tools for research and load tests: traces, replays, experiments, live demonstrations, fuzzing and benchmarks."""

# The commands of this package in the list of `gig --help`, which imports none of them.
COMMAND_HELP = {
    "behaviour": "Show models of how people act, or fit them from a trace.",
    "bench": "Run benchmarks on this machine.",
    "calibrate": "Compare a replay with what its trace recorded.",
    "cluster": "See a cluster's processes, move markets, or play a demo.",
    "counterfactual": "Replay a market's log with one change.",
    "demo": "Play a city in your terminal for a minute.",
    "fuzz": "Send invalid input to the services and the file readers.",
    "load": "Play a trace against a running server over gRPC.",
    "replay": "Replay a recorded day under one or more policies.",
    "study": "Repeat a study of the documentation.",
    "sweep": "Vary the parameters of a policy over a recorded day.",
    "tables": "Write a market's log as tables for analysts.",
    "trace": "Describe, convert, sample or generate traces.",
    "worker-data": "Measure a platform from its workers' own data.",
}
# All but these import libraries of this extra.
COMMAND_PANELS = dict.fromkeys(
    COMMAND_HELP.keys() - {"cluster", "demo", "worker-data"}, "Commands that need the extra research"
)
