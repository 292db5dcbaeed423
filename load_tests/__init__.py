"""Research and load testing tools: traces, replays, experiments, live demos and benchmarks."""

# Summaries for `gig --help`, kept here so that it can list the commands without importing them.
# An asterisk marks commands that require the `research` extra.
COMMAND_HELP = {
    "audit": "Describe pay, and test for unequal treatment. *",
    "behaviour": "Show the courier and client behaviour models. *",
    "bench": "Run benchmarks on this machine. *",
    "calibrate": "Fit tariffs and the fleet to a trace and report the error. *",
    "counterfactual": "Reprice or replay an event log under a modified policy. *",
    "demo": "Run a simulated city that you can watch in a browser.",
    "load": "Load-test a server with a recorded day. *",
    "replay": "Replay a recorded day under one or more policies. *",
    "sweep": "Run a policy parameter sweep on a recorded day. *",
    "trace": "Describe, convert or generate traces (recorded days). *",
}
