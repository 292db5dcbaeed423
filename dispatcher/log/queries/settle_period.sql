-- Mark a period as settled if the entry of the event $2 covers the open entries of the month up to event $9.
WITH period AS (
    SELECT sequence, line, sum(open) OVER () AS rest FROM account_entry
    WHERE market_id = $1 AND person_id = $4 AND account = $5 AND settle_sequence = 0
        AND (sequence <= $9 OR sequence = $2) AND (month = $6 OR (month = '' AND time >= $7 AND time < $8))
)
UPDATE account_entry SET settle_sequence = $2, settle_time = $3, month = $6
WHERE market_id = $1 AND (sequence, line) IN (SELECT sequence, line FROM period WHERE rest = 0)
