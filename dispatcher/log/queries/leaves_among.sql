SELECT sequence, chain, hashes FROM tree_leaf WHERE market_id = $1 AND sequence = ANY ($2::bigint[])
