-- The event $2 has recorded a payment, write-off or netting that names no month. If such entries now cover exactly the
-- oldest open amounts of the person $4 in the account $5, or all of them, mark both as settled.
WITH entries AS (
    SELECT
        sequence, line, open AS amount,
        reversed OR (month = '' AND (payments, write_offs, netted) <> (0, 0, 0)) AS is_payment
    FROM account_entry WHERE market_id = $1 AND person_id = $4 AND account = $5 AND settle_sequence = 0 AND sequence <= $2
), covered AS (
    SELECT max(sequence) AS last_sequence
    FROM (SELECT sequence, sum(amount) OVER (ORDER BY sequence) AS balance FROM entries WHERE NOT is_payment) AS sums
    WHERE balance = -(SELECT sum(amount) FROM entries WHERE is_payment)
)
UPDATE account_entry SET settle_sequence = $2, settle_time = $3
WHERE market_id = $1 AND (sequence, line) IN (
    SELECT sequence, line FROM entries, covered
    WHERE (last_sequence IS NOT NULL AND (is_payment OR sequence <= last_sequence)) OR (SELECT sum(amount) FROM entries) = 0
)
