-- The shifts of the courier $2, or of everybody, that begin from $3 until before $4.
SELECT courier_id, body FROM shift JOIN event USING (market_id, sequence)
WHERE market_id = $1 AND ($2 = '' OR courier_id = $2) AND start_time >= $3 AND start_time < $4
ORDER BY start_time, shift_id
