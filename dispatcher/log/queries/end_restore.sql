UPDATE market SET epoch = 1, restored_sequence = last_sequence WHERE market_id = $1 AND epoch = $2 RETURNING epoch
