-- Rewrite stored records, and delete old data.

-- name: retention
SELECT sequence, places FROM retention WHERE market_id = $1 AND stage = $2

-- name: set_retention
INSERT INTO retention (market_id, stage, sequence, places) VALUES ($1, $2, $3, $4)
ON CONFLICT (market_id, stage) DO UPDATE SET sequence = excluded.sequence, places = excluded.places

-- name: lock_rewriting
-- Erasure and retention rewrite the same rows, so only one of them runs at a time. The market can append meanwhile.
SELECT pg_advisory_xact_lock(hashtextextended($1, 7164190002))

-- name: note_rewriting
-- The caller keeps the log's index right, so it stays valid if it was.
WITH kept AS (
    UPDATE log_index SET rewriting = greatest(rewriting, $2)
    WHERE market_id = $1 AND rewriting = coalesce((SELECT sequence FROM rewriting WHERE market_id = $1), 0)
)
INSERT INTO rewriting (market_id, sequence) VALUES ($1, $2)
ON CONFLICT (market_id) DO UPDATE SET sequence = greatest(rewriting.sequence, excluded.sequence)

-- name: rewrite_event
UPDATE event SET body = new.body
FROM unnest($2::bigint[], $3::bytea[]) AS new (sequence, body)
WHERE market_id = $1 AND event.sequence = new.sequence

-- name: rewrite_job
UPDATE job SET body = new.body
FROM unnest($2::text[], $3::bytea[]) AS new (job_id, body)
WHERE market_id = $1 AND job.job_id = new.job_id

-- name: rewrite_review
UPDATE review SET body = new.body
FROM unnest($2::text[], $3::bytea[]) AS new (review_id, body)
WHERE market_id = $1 AND review.review_id = new.review_id

-- name: rewriting_version
-- A value that changes whenever the log is rewritten or gets another writer.
SELECT concat(epoch, ' ', rewriting.xmin) FROM market LEFT JOIN rewriting USING (market_id) WHERE market_id = $1

-- name: ended_jobs
-- An empty id selects every job.
SELECT entered, body FROM job
WHERE market_id = $1 AND entered < $2 AND state = ANY ($3::smallint[])
    AND ($4 = '' OR client_id = $4)
    AND ($5 = '' OR courier_id = $5)
ORDER BY entered DESC LIMIT $6

-- name: ended_jobs_with_ids
-- As ended_jobs, for the jobs with the ids $7. Each is looked up by its id, because the market's history can be long.
SELECT entered, body FROM unnest($7::text[]) AS named (id) CROSS JOIN LATERAL (
    SELECT * FROM job WHERE market_id = $1 AND job_id = named.id LIMIT 1
) AS found
WHERE entered < $2 AND state = ANY ($3::smallint[])
    AND ($4 = '' OR client_id = $4)
    AND ($5 = '' OR courier_id = $5)
ORDER BY entered DESC LIMIT $6

-- name: open_reviews_and_sequence
-- One statement, so that the reviews are those that were open at this sequence. Serving or restoring a market creates
-- its projection row. A bare log has no job histories by which to return to a job, so its reviews are not read.
SELECT
    coalesce(projection.sequence, log.last_sequence) AS sequence,
    ARRAY(SELECT body FROM review WHERE market_id = $1 AND NOT decided) AS bodies
FROM {log_end} AS log LEFT JOIN projection USING (market_id) WHERE market_id = $1

-- name: reviews_decided_after
SELECT sequence, body FROM review WHERE market_id = $1 AND decided AND sequence > $2 ORDER BY sequence LIMIT $3

-- name: old_events_of_jobs
-- The events up to $3 in the histories of the jobs $2.
SELECT body FROM event
WHERE market_id = $1 AND sequence IN (
    SELECT sequence FROM job_history WHERE market_id = $1 AND job_id = ANY ($2::text[]) AND sequence <= $3
)
ORDER BY sequence

-- name: old_jobs_with_ids
-- Those of the jobs $2 that have not changed after $3.
SELECT body FROM job WHERE market_id = $1 AND job_id = ANY ($2::text[]) AND sequence <= $3

-- name: delete_old_proof_files
-- Files from before $2, except those of the jobs $4 and of jobs with an event since $3.
DELETE FROM proof_file WHERE (market_id, job_id, sha256) IN (
    SELECT market_id, job_id, sha256 FROM proof_file
    WHERE market_id = $1 AND time < least($2::timestamptz, $3) AND job_id <> ALL ($4::text[]) AND NOT EXISTS (
        SELECT FROM job_history JOIN event USING (market_id, sequence)
        WHERE market_id = $1 AND job_id = proof_file.job_id AND event.time >= $3
    )
    LIMIT $5
)

-- name: delete_old_texts
-- Texts up to $2, except those of the jobs $3.
DELETE FROM event_text WHERE market_id = $1 AND sequence <= $2 AND NOT job_ids && $3::text[]

-- name: proof_files_of_job
-- A file whose request was refused has no event.
SELECT sha256, time, length(content) AS size, substring(content FOR 16) AS start FROM proof_file
WHERE market_id = $1 AND job_id = $2
    AND EXISTS (SELECT FROM job_history WHERE market_id = $1 AND job_id = $2 AND kind = 'proof_added')
ORDER BY time, sha256
