"""A job by itself, without a market: its stops, states, schedule, loads, promises and cash."""
