DELETE FROM webhook WHERE market_id = $1 AND client_id = $2 AND name = $3 RETURNING *
