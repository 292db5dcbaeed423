-- Wait for the transactions that write to a market now. Each holds one of these locks (see also lock_rewriting.sql).
SELECT
    pg_advisory_xact_lock(hashtextextended($1, 7164190002)),
    (SELECT sequence FROM projection WHERE market_id = $1 FOR NO KEY UPDATE),
    (SELECT epoch FROM market WHERE market_id = $1 FOR NO KEY UPDATE)
