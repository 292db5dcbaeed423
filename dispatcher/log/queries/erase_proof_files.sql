-- Files of a person's jobs, and those that the person added to a job before they handed it over.
DELETE FROM proof_file WHERE (market_id, job_id, sha256) IN (
    SELECT market_id, job_id, sha256 FROM proof_file JOIN job USING (market_id, job_id)
    WHERE market_id = $1 AND (client_id = $2 OR courier_id = $2)
    UNION ALL
    SELECT market_id, job_id, sha256
    FROM proof_file JOIN job_history USING (market_id, job_id) JOIN person_history USING (market_id, sequence)
    WHERE market_id = $1 AND person_id = $2 AND kind = 'proof_added' AND proof_file.time <= job_history.time
        AND job_id IN (SELECT job_id FROM decision WHERE market_id = $1 AND person_id = $2)
    LIMIT $3
)
