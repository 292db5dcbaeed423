UPDATE webhook SET set_by = $3
WHERE webhook_id IN (SELECT webhook_id FROM webhook WHERE market_id = $1 AND set_by = $2 LIMIT $4)
