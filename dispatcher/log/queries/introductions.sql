SELECT sequence FROM tree_leaf WHERE market_id = $1 AND introduces ORDER BY sequence
