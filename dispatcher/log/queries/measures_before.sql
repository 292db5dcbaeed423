-- The measures of the last snapshot whose event is earlier than $2, in Unix microseconds.
SELECT measures FROM snapshot
WHERE market_id = $1
    AND (SELECT extract(epoch FROM time) * 1000000 FROM event WHERE market_id = $1 AND sequence = snapshot.sequence)
        < $2::bigint
ORDER BY sequence DESC LIMIT 1
