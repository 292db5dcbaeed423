"""What the edge and the worker share: the table of methods, calls, callers, access rules, errors and the bus."""
