-- The event $2, if it is a payment, write-off or netting of the person $3 that can still be reversed.
SELECT body FROM event JOIN account_entry USING (market_id, sequence)
WHERE market_id = $1 AND sequence = $2 AND person_id = $3 AND (payments, write_offs, netted) <> (0, 0, 0) AND NOT reversed
LIMIT 1
