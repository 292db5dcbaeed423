-- The shift $3 of the courier $2, and their shifts between $4 and $5.
SELECT body FROM shift JOIN event USING (market_id, sequence)
WHERE market_id = $1 AND courier_id = $2 AND (shift_id = $3 OR (end_time > $4 AND start_time < $5))
ORDER BY start_time
