"""Code that all processes share: settings, the clock, logs, metrics, tasks, child processes and NATS connections."""
