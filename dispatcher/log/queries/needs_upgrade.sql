SELECT needs_upgrade FROM market WHERE market_id = $1
