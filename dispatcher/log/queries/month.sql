-- Sum the entries of the month $2, which lasts from $3 to $4, for the people $5, or for everybody if there are none.
-- $6 is the detail: 0 a row for each account, 1 for each period, 2 for each job of a period and each other event.
-- The page begins after the account $7 and the place $8.
WITH entries AS (
    -- Two branches, so that the plan for some people uses their index.
    SELECT * FROM account_entry WHERE cardinality($5::text[]) = 0
    UNION ALL SELECT * FROM account_entry WHERE person_id = ANY ($5)
), sums AS (
    SELECT
        account,
        CASE WHEN $6 > 0 THEN person_id ELSE '' END AS person_id,
        CASE WHEN $6 > 0 THEN settle_sequence ELSE 0 END AS settle_sequence,
        CASE WHEN $6 > 1 THEN job_id ELSE '' END AS job_id,
        CASE WHEN $6 > 1 AND job_id = '' THEN sequence ELSE 0 END AS event,
        min(sequence * 256 + line) AS place, min(sequence) AS first_sequence, max(sequence) AS last_sequence,
        min(time) AS time, max(settle_time) AS settle_time, max(reference) AS reference,
        count(DISTINCT nullif(job_id, '')) AS jobs, bool_or(reversed) AS reversed,
        sum(work) AS work, sum(cancellations) AS cancellations, sum(guarantees) AS guarantees, sum(tips) AS tips,
        sum(expenses) AS expenses, sum(adjustments) AS adjustments, sum(refunds) AS refunds,
        sum(cash_fares) AS cash_fares, sum(cash_on_delivery) AS cash_on_delivery, sum(paid_at_once) AS paid_at_once,
        sum(total) AS total, sum(payments) AS payments, sum(write_offs) AS write_offs, sum(netted) AS netted,
        sum(CASE WHEN settle_sequence = 0 THEN open ELSE 0 END) AS open, sum(tax) AS tax, sum(held) AS held
    FROM entries
    WHERE market_id = $1 AND (month = $2 OR (month = '' AND time >= $3 AND time < $4)) AND account >= $7::bigint
    GROUP BY 1, 2, 3, 4, 5
)
SELECT page.*, job.body AS job
FROM (SELECT * FROM sums WHERE (account, place) > ($7, $8::bigint) ORDER BY account, place LIMIT $9) AS page
LEFT JOIN job ON job.market_id = $1 AND job.job_id = page.job_id
ORDER BY account, place
