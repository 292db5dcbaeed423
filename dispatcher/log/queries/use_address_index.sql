INSERT INTO address_market (market_id, index_id)
SELECT $1, index_id FROM address_index WHERE digest = $2
ON CONFLICT (market_id) DO UPDATE SET index_id = excluded.index_id
