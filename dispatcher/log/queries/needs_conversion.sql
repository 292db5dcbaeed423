SELECT needs_conversion FROM market WHERE market_id = $1
