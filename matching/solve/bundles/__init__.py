"""Match couriers with bundles of jobs, as a set partitioning problem."""
