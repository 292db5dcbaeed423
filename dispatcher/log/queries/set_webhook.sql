INSERT INTO webhook (market_id, client_id, name, url, kinds, secret, set_by, set_us, cursor)
SELECT $1, $2, $3, $4, $5, $6, $8, $9, CASE
    WHEN $2 = '' THEN last_sequence
    ELSE (SELECT coalesce(max(number), 0) FROM job WHERE market_id = $1 AND number > 0)
END
FROM market WHERE market_id = $1
ON CONFLICT (market_id, client_id, name) DO UPDATE
SET url = $4, kinds = $5, skip_message_id = $7, set_by = $8, set_us = $9,
    paused = false, failure = '', failed_message_id = ''
RETURNING *
