-- The event $2 at the time $3 reverses the entry $6 of the month $7, for the person $4 in the account $5. Give each share
-- of the entry its opposite, mark both, and open again all that was settled together with them.
WITH shares AS (
    SELECT * FROM account_entry WHERE market_id = $1 AND sequence = $6 AND person_id = $4 AND account = $5
), reopened AS (
    UPDATE account_entry SET settle_sequence = 0, settle_time = NULL, reversed = reversed OR sequence = $6
    WHERE market_id = $1 AND person_id = $4 AND account = $5 AND sequence <> $2
        AND (sequence = $6 OR settle_sequence IN (SELECT nullif(settle_sequence, 0) FROM shares))
)
INSERT INTO account_entry (
    market_id, sequence, line, time, person_id, account, job_id, reference, month, reversed,
    work, cancellations, guarantees, tips, expenses, adjustments, refunds, cash_fares, cash_on_delivery, paid_at_once,
    total, tax, held, payments, write_offs, netted, open
)
SELECT
    $1, $2, line, $3, $4, $5, job_id, reference, coalesce(nullif(month, ''), $7), true,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, -payments, -write_offs, -netted, -open
FROM shares
ON CONFLICT (market_id, sequence, line) DO UPDATE SET
    month = excluded.month, reversed = true, settle_sequence = 0, settle_time = NULL,
    payments = excluded.payments, write_offs = excluded.write_offs, netted = excluded.netted, open = excluded.open
