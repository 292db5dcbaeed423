"""The gig-dispatch server and its tools, including the change feed, analytics export and command-line interface."""

import os

# These must be set before gRPC is imported. Child processes are spawned, never forked, so gRPC need not support forks.
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
# gRPC core logs a line for every rejected call, so unauthenticated clients could fill the disk. To see these lines, set
# GRPC_VERBOSITY=ERROR.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")
