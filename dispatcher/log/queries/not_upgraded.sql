-- The markets whose logs have not been converted since the last migration.
SELECT market_id FROM market WHERE needs_upgrade AND last_sequence > 0 ORDER BY market_id
