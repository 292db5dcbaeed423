-- Fence the writer with the epoch $2, unless another process has already done so. After a failover, the log can
-- have an earlier epoch.
UPDATE market SET epoch = $2 + 1 WHERE market_id = $1 AND epoch <= $2 AND epoch > 0
RETURNING epoch, pg_notify('gig_writer', market_id)
