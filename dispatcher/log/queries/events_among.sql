SELECT sequence, body FROM event WHERE market_id = $1 AND sequence = ANY($2::bigint[]) ORDER BY sequence
