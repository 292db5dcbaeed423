"""Rules and updates that several features need: checks of jobs, limits, conduct, reviews and interventions."""
