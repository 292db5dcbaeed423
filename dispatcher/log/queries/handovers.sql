-- Events by which a courier handed over one of the jobs $3.
SELECT body FROM job_history JOIN person_history USING (market_id, sequence) JOIN event USING (market_id, sequence)
WHERE market_id = $1 AND person_id = $2 AND job_id = ANY ($3) AND job_history.kind = 'job_handed_over'
ORDER BY sequence
