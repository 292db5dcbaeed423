-- The length of a courier's legs that ended from $3 until before $4. NULL if none is recorded.
SELECT sum(metres)::bigint FROM courier_phase WHERE market_id = $1 AND courier_id = $2 AND time >= $3 AND time < $4
