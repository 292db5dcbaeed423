"""Plan whole routes for all waiting jobs, and offer the jobs that must begin now."""
