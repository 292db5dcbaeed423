-- Returns no row if another process has acquired the market.
UPDATE market SET needs_conversion = false WHERE market_id = $1 AND epoch = $2 RETURNING true
