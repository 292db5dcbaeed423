-- Select the part of a log that describes the work of some couriers. Each query covers the events after $2.

-- name: count_jobs_after
SELECT count(*) FROM job WHERE market_id = $1 AND entered > $2 AND courier_id <> ''

-- name: shuffled_couriers
-- The couriers who have worked since $3, in an arbitrary but stable order.
SELECT courier_id FROM courier_phase WHERE market_id = $1 AND sequence > $2 AND time >= $3
GROUP BY courier_id ORDER BY md5(courier_id)

-- name: jobs_of_couriers
-- The jobs that the couriers $3 have finished, were paid for, or held in between.
SELECT job_id FROM job WHERE market_id = $1 AND sequence > $2 AND courier_id = ANY($3::text[]) AND courier_id <> ''
UNION
SELECT job_id FROM pay_line WHERE market_id = $1 AND sequence > $2 AND worker_id = ANY($3::text[])
UNION
SELECT job_id FROM job_history JOIN courier_phase USING (market_id, sequence)
WHERE market_id = $1 AND sequence > $2 AND courier_id = ANY($3::text[])

-- name: sequences_of_jobs
SELECT DISTINCT sequence FROM job_history WHERE market_id = $1 AND sequence > $2 AND job_id = ANY($3::text[])

-- name: sequences_without_jobs
-- The projected events that are rounds, or are in no job's history, up to $3.
SELECT sequence
FROM generate_series($2::bigint + 1, least($3::bigint, (SELECT sequence FROM projection WHERE market_id = $1))) AS sequence
EXCEPT
SELECT sequence FROM job_history WHERE market_id = $1 AND sequence > $2 AND sequence <= $3 AND kind <> 'round_settled'
