-- The event $2 reverses the entry $3 of the person $4 in the account $5. Mark both, and open again all that was settled
-- together with that entry.
UPDATE account_entry SET settle_sequence = 0, settle_time = NULL, reversed = reversed OR sequence IN ($2, $3)
WHERE market_id = $1 AND person_id = $4 AND account = $5 AND (
    sequence IN ($2, $3) OR settle_sequence = (
        SELECT nullif(settle_sequence, 0) FROM account_entry WHERE market_id = $1 AND sequence = $3 AND account = $5
    )
)
