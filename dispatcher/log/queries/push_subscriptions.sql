SELECT person_id, array_agg(record) AS records FROM push_subscription WHERE market_id = $1 GROUP BY person_id
