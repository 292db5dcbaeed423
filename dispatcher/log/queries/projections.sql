-- Write the tables that follow from the log.

-- name: projected
INSERT INTO projection (market_id, sequence) VALUES ($1, 0)
ON CONFLICT (market_id) DO UPDATE SET sequence = projection.sequence
RETURNING sequence

-- name: advance_projection
-- Runs first in its transaction, so that the lock of the row serializes two writers. Updates no row if the tables have
-- lost rows that this writer wrote ($3), or if the log has lost this writer's epoch ($4) or its events (up to $5).
UPDATE projection SET sequence = greatest(sequence, $2)
WHERE market_id = $1 AND sequence >= $3
    AND EXISTS (SELECT FROM {log_end} AS log WHERE market_id = $1 AND epoch = $4 AND last_sequence >= $5)

-- name: project_accesses
INSERT INTO access (market_id, sequence, time, role, method, subject_id)
SELECT $1, sequence, 'epoch'::timestamptz + micros * interval '1 microsecond', role, method, subject_id
FROM unnest($2::bigint[], $3::bigint[], $4::text[], $5::text[], $6::text[])
    AS added (sequence, micros, role, method, subject_id)
ON CONFLICT DO NOTHING

-- name: project_accounts
INSERT INTO account_entry (
    market_id, sequence, line, time, person_id, account, job_id, reference, month,
    work, cancellations, guarantees, tips, expenses, adjustments, refunds, cash_fares, cash_on_delivery, paid_at_once,
    total, payments, write_offs, netted, open, tax, held
)
SELECT $1, * FROM unnest(
    $2::bigint[], $3::smallint[], $4::timestamptz[], $5::text[], $6::smallint[], $7::text[], $8::text[], $9::text[],
    $10::bigint[], $11::bigint[], $12::bigint[], $13::bigint[], $14::bigint[], $15::bigint[], $16::bigint[],
    $17::bigint[], $18::bigint[], $19::bigint[], $20::bigint[], $21::bigint[], $22::bigint[], $23::bigint[],
    $24::bigint[], $25::bigint[], $26::bigint[]
)
ON CONFLICT DO NOTHING

-- name: project_clients
INSERT INTO client (market_id, client_id) SELECT $1, unnest($2::text[]) ON CONFLICT DO NOTHING

-- name: project_decisions
INSERT INTO decision (market_id, sequence, person_id, decision_id, kind, job_id)
SELECT $1, * FROM unnest($2::bigint[], $3::text[], $4::text[], $5::smallint[], $6::text[])
ON CONFLICT DO NOTHING

-- name: project_history
INSERT INTO job_history (market_id, job_id, sequence, time, kind)
SELECT $1, job_id, sequence, 'epoch'::timestamptz + micros * interval '1 microsecond', kind
FROM unnest($2::text[], $3::bigint[], $4::bigint[], $5::text[]) AS added (job_id, sequence, micros, kind)
ON CONFLICT DO NOTHING

-- name: project_jobs
-- Rows of earlier events can follow those of later ones, if the database refused them at first.
INSERT INTO job (market_id, job_id, client_id, courier_id, vendor_id, state, entered, sequence, body, number, entered_by)
SELECT $1, * FROM unnest(
    $2::text[], $3::text[], $4::text[], $5::text[], $6::smallint[], $7::bigint[], $8::bigint[], $9::bytea[],
    $10::bigint[], $11::text[]
)
ON CONFLICT (market_id, job_id) DO UPDATE
SET
    entered = least(job.entered, excluded.entered),
    sequence = greatest(job.sequence, excluded.sequence),
    number = greatest(job.number, excluded.number),
    entered_by = CASE WHEN job.sequence < excluded.sequence THEN excluded.entered_by ELSE job.entered_by END,
    state = CASE WHEN job.sequence < excluded.sequence THEN excluded.state ELSE job.state END,
    courier_id = CASE WHEN job.sequence < excluded.sequence THEN excluded.courier_id ELSE job.courier_id END,
    body = CASE WHEN job.sequence < excluded.sequence THEN excluded.body ELSE job.body END
WHERE job.sequence < excluded.sequence OR job.entered > excluded.entered

-- name: project_opinions
INSERT INTO review_opinion (market_id, sequence, reviewer_id, review_id, time, spent, outcome)
SELECT
    $1, sequence, reviewer_id, review_id, 'epoch'::timestamptz + micros * interval '1 microsecond',
    spent * interval '1 microsecond', outcome
FROM unnest($2::bigint[], $3::text[], $4::text[], $5::bigint[], $6::bigint[], $7::smallint[])
AS added (sequence, reviewer_id, review_id, micros, spent, outcome)
ON CONFLICT DO NOTHING

-- name: project_pay
INSERT INTO pay_line (
    market_id, sequence, leg, time, worker_id, job_id, review_id, kind, minor_units, currency_code, rule, why, account
)
SELECT
    $1, sequence, leg, 'epoch'::timestamptz + micros * interval '1 microsecond',
    worker_id, job_id, review_id, kind, minor_units, currency_code, rule, why, account
FROM unnest(
    $2::bigint[], $3::smallint[], $4::bigint[], $5::text[], $6::text[], $7::text[], $8::smallint[], $9::bigint[],
    $10::text[], $11::text[], $12::bytea[], $13::smallint[]
) AS added (sequence, leg, micros, worker_id, job_id, review_id, kind, minor_units, currency_code, rule, why, account)
ON CONFLICT DO NOTHING

-- name: project_people
INSERT INTO person_history (market_id, person_id, sequence)
SELECT $1, * FROM unnest($2::text[], $3::bigint[])
ON CONFLICT DO NOTHING

-- name: project_uncounted_time
INSERT INTO uncounted_time (market_id, courier_id, sequence, start_time, end_time, decision_id)
SELECT $1, courier_id, sequence, 'epoch'::timestamptz + start_us * interval '1 microsecond',
    'epoch'::timestamptz + end_us * interval '1 microsecond', decision_id
FROM unnest($2::bigint[], $3::text[], $4::bigint[], $5::bigint[], $6::text[])
    AS added (sequence, courier_id, start_us, end_us, decision_id)
ON CONFLICT DO NOTHING

-- name: project_phases
INSERT INTO courier_phase (market_id, courier_id, sequence, time, metres, phase)
SELECT $1, courier_id, sequence, 'epoch'::timestamptz + micros * interval '1 microsecond', metres, phase
FROM unnest($2::text[], $3::bigint[], $4::bigint[], $5::bigint[], $6::smallint[])
    AS added (courier_id, sequence, micros, metres, phase)
ON CONFLICT DO NOTHING

-- name: project_ratings
INSERT INTO rating (market_id, job_id, rater, rater_id, rated_id, sequence, body)
SELECT $1, * FROM unnest($2::text[], $3::smallint[], $4::text[], $5::text[], $6::bigint[], $7::bytea[])
ON CONFLICT (market_id, job_id, rater) DO UPDATE SET sequence = excluded.sequence, body = excluded.body
WHERE rating.sequence < excluded.sequence

-- name: project_reviews
-- Rows of earlier events can follow those of later ones, if the database refused them at first.
INSERT INTO review (market_id, review_id, subject_id, decision_id, opened, sequence, decided, body)
SELECT $1, * FROM unnest(
    $2::text[], $3::text[], $4::text[], $5::bigint[], $6::bigint[], $7::boolean[], $8::bytea[]
)
ON CONFLICT (market_id, review_id) DO UPDATE
SET
    opened = least(review.opened, excluded.opened),
    sequence = greatest(review.sequence, excluded.sequence),
    decided = CASE WHEN review.sequence < excluded.sequence THEN excluded.decided ELSE review.decided END,
    body = CASE WHEN review.sequence < excluded.sequence THEN excluded.body ELSE review.body END
WHERE review.sequence < excluded.sequence OR review.opened > excluded.opened

-- name: project_shifts
INSERT INTO shift (market_id, shift_id, sequence, courier_id, start_time, end_time)
SELECT $1, shift_id, sequence, courier_id, to_timestamp(start_s), to_timestamp(end_s)
FROM unnest($2::bigint[], $3::bigint[], $4::text[], $5::bigint[], $6::bigint[])
    AS added (shift_id, sequence, courier_id, start_s, end_s)
ON CONFLICT (market_id, shift_id) DO UPDATE
SET sequence = excluded.sequence, start_time = excluded.start_time, end_time = excluded.end_time
WHERE shift.sequence < excluded.sequence

-- name: project_texts
INSERT INTO event_text (market_id, sequence, job_ids, person_id, words)
SELECT
    $1, sequence, string_to_array(job_ids, ' '), person_id, array_to_tsvector(string_to_array(words, ' '))
FROM unnest($2::bigint[], $3::text[], $4::text[], $5::text[]) AS added (sequence, job_ids, person_id, words)
ON CONFLICT DO NOTHING

-- name: tables_until
SELECT sequence FROM projection WHERE market_id = $1

-- name: reset_tables
-- Empty the tables of a market, to fill them again from the log's first event.
WITH
    jobs AS (DELETE FROM job WHERE market_id = $1),
    clients AS (DELETE FROM client WHERE market_id = $1),
    history AS (DELETE FROM job_history WHERE market_id = $1),
    pay AS (DELETE FROM pay_line WHERE market_id = $1),
    accounts AS (DELETE FROM account_entry WHERE market_id = $1),
    shifts AS (DELETE FROM shift WHERE market_id = $1),
    phases AS (DELETE FROM courier_phase WHERE market_id = $1),
    uncounted AS (DELETE FROM uncounted_time WHERE market_id = $1),
    ratings AS (DELETE FROM rating WHERE market_id = $1),
    decisions AS (DELETE FROM decision WHERE market_id = $1),
    reviews AS (DELETE FROM review WHERE market_id = $1),
    opinions AS (DELETE FROM review_opinion WHERE market_id = $1),
    accesses AS (DELETE FROM access WHERE market_id = $1),
    people AS (DELETE FROM person_history WHERE market_id = $1),
    texts AS (DELETE FROM event_text WHERE market_id = $1)
UPDATE projection SET sequence = 0 WHERE market_id = $1

-- name: hide_table
-- Until the connection discards them, the table's name means an empty copy, and a view shows the stored rows.
CREATE TEMPORARY VIEW stored_{table} AS TABLE {table};
CREATE TEMPORARY TABLE {table} (LIKE {table} INCLUDING DEFAULTS INCLUDING INDEXES)

-- name: end_of_pay_tables
-- The last event that the tables show. The rows count too, so that a lowered mark hides none of them.
SELECT greatest(
    0,
    (SELECT sequence FROM projection WHERE market_id = $1),
    (SELECT max(sequence) FROM stored_account_entry WHERE market_id = $1),
    (SELECT max(sequence) FROM stored_pay_line WHERE market_id = $1),
    (SELECT max(sequence) FROM stored_shift WHERE market_id = $1),
    (SELECT max(sequence) FROM stored_review_opinion WHERE market_id = $1)
) AS sequence

-- name: compare_table
-- The first $3 events and people whose stored rows differ from the copy, and the number of all. The column $2 names the
-- person. An erasure renames people on the log first, so their rows can still have their id.
WITH stored AS NOT MATERIALIZED (
    SELECT * FROM stored_{table} WHERE market_id = $1
), different AS (
    SELECT 1 AS side, to_jsonb(added) AS content FROM (TABLE stored EXCEPT ALL TABLE {table}) AS added
    UNION ALL SELECT -1, to_jsonb(missing) FROM (TABLE {table} EXCEPT ALL TABLE stored) AS missing
), unmatched AS (
    SELECT content - $2::text AS content, coalesce(pseudonym, content ->> $2) AS person_id, sum(side) AS surplus
    FROM different LEFT JOIN erasure
        ON market_id = $1 AND person_id = content ->> $2 AND pseudonym ~ '^erased-[0-9a-f]+$'
    GROUP BY 1, 2 HAVING sum(side) <> 0
)
SELECT
    (content ->> 'sequence')::bigint AS sequence, person_id, count(*) OVER () AS count,
    CASE WHEN min(surplus) > 0 THEN 'added' WHEN max(surplus) < 0 THEN 'missing' ELSE 'changed' END AS fault
FROM unmatched GROUP BY 1, 2 ORDER BY 1, 2 LIMIT $3
