-- Runs first in its transaction, so that the lock of the row serializes two writers. Updates no row if the tables have
-- lost rows that this writer wrote ($3), or if the log has lost this writer's epoch ($4) or its events (up to $5).
UPDATE projection SET sequence = greatest(sequence, $2)
WHERE market_id = $1 AND sequence >= $3
    AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $4 AND last_sequence >= $5)
