SELECT market_id, epoch, last_sequence FROM market WHERE market_id = ANY($1::text[])
