-- After a restore, a cursor can lie beyond the log, which continues after the event $2.
UPDATE webhook SET cursor = least(cursor, CASE
    WHEN client_id = '' THEN $2
    ELSE (SELECT coalesce(max(number), 0) FROM job WHERE market_id = $1 AND number > 0 AND entered <= $2)
END)
WHERE market_id = $1
