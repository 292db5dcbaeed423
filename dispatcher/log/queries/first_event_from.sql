-- The first event from the sequence $2 on.
SELECT sequence, time FROM event WHERE market_id = $1 AND sequence >= $2 ORDER BY sequence LIMIT 1
