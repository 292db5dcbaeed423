SELECT index_id FROM address_market WHERE market_id = $1
