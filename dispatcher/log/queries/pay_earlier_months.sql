-- The event $2 has recorded an entry that names no month, for the person $4 in the account $5. Book it in the earlier
-- months $6 (from $7 to $8) as far as they are open, the oldest first. Each month's share gets a row.
WITH unsettled AS (
    SELECT * FROM account_entry WHERE market_id = $1 AND person_id = $4 AND account = $5 AND settle_sequence = 0
), entry AS (
    SELECT *, sign(open)::int AS direction FROM unsettled
    -- An event can be applied twice.
    WHERE sequence = $2 AND NOT EXISTS (
        SELECT FROM account_entry WHERE market_id = $1 AND sequence = $2 AND account = $5 AND month <> ''
    )
), earlier AS (
    SELECT sequence, line, open, name
    FROM unsettled JOIN unnest($6::text[], $7::timestamptz[], $8::timestamptz[]) AS months (name, start_time, end_time)
        ON month = name OR (month = '' AND time >= start_time AND time < end_time)
    WHERE sequence < $2
), debts AS (
    SELECT name, -sum(direction * earlier.open) AS due FROM earlier, entry GROUP BY name
    -- The present month takes the rest.
    UNION ALL SELECT '', abs(open) FROM entry
), shares AS (
    SELECT
        name, row_number() OVER oldest - 1 AS place,
        least(due, abs(open) + due - sum(due) OVER oldest) AS amount,
        name <> '' AND sum(due) OVER oldest <= abs(open) AS is_covered
    FROM debts, entry WHERE due > 0 WINDOW oldest AS (ORDER BY name = '', name)
), covered AS (
    UPDATE account_entry SET settle_sequence = $2, settle_time = $3
    WHERE market_id = $1 AND (sequence, line) IN (SELECT sequence, line FROM earlier JOIN shares USING (name) WHERE is_covered)
)
INSERT INTO account_entry (
    market_id, sequence, line, time, person_id, account, job_id, reference, month, settle_sequence, settle_time,
    work, cancellations, guarantees, tips, expenses, adjustments, refunds, cash_fares, cash_on_delivery, paid_at_once,
    total, tax, held, payments, write_offs, netted, open
)
SELECT
    -- A netting has two lines. The first share replaces the row of the entry.
    $1, $2, line + 2 * place, time, $4, $5, job_id, reference, name,
    CASE WHEN is_covered THEN $2 ELSE 0 END, CASE WHEN is_covered THEN time END,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0,
    amount * payments / abs(open), amount * write_offs / abs(open), amount * netted / abs(open), amount * direction
FROM entry, shares WHERE amount > 0
ON CONFLICT (market_id, sequence, line) DO UPDATE SET
    month = excluded.month, settle_sequence = excluded.settle_sequence, settle_time = excluded.settle_time,
    payments = excluded.payments, write_offs = excluded.write_offs, netted = excluded.netted, open = excluded.open
