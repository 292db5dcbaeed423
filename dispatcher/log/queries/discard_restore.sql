-- Delete the log and the snapshots of a market whose restore did not end. Such a market has a negative epoch.
WITH
    unfinished AS (UPDATE market SET last_sequence = 0 WHERE market_id = $1 AND epoch < 0 RETURNING market_id),
    events AS (DELETE FROM event WHERE market_id IN (SELECT market_id FROM unfinished)),
    snapshots AS (DELETE FROM snapshot WHERE market_id IN (SELECT market_id FROM unfinished))
SELECT true FROM unfinished
