-- Back up a database, and restore it. A backup can precede a migration, so its queries need only the schema of 0.3.0.

-- name: backup_logs
-- The epoch of a market that is being restored is negative.
SELECT market.market_id, first.time AS first_time, last.time AS last_time, last.sequence AS last_sequence
FROM market,
    LATERAL (SELECT time FROM event WHERE market_id = market.market_id ORDER BY sequence LIMIT 1) AS first,
    LATERAL (SELECT time, sequence FROM event WHERE market_id = market.market_id ORDER BY sequence DESC LIMIT 1) AS last
WHERE epoch > 0
ORDER BY market.market_id

-- name: backup_proof_files
SELECT market_id, job_id, sha256, time FROM proof_file ORDER BY market_id, job_id, sha256

-- name: delete_proof_files_without_job
DELETE FROM proof_file
WHERE market_id = $1 AND NOT EXISTS (SELECT FROM job WHERE market_id = $1 AND job_id = proof_file.job_id)

-- name: end_restores
UPDATE market SET epoch = 1, restored_sequence = last_sequence WHERE market_id = ANY ($1::text[]) AND epoch < 0
