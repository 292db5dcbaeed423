"""Start servers as child processes, for demonstrations, benchmarks and tests."""
