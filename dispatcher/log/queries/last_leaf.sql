SELECT sequence, chain FROM tree_leaf WHERE market_id = $1 ORDER BY sequence DESC LIMIT 1
