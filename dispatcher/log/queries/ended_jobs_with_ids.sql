-- As ended_jobs, for the jobs with the ids $7. Each is looked up by its id, because the market's history can be long.
SELECT entered, body FROM unnest($7::text[]) AS named (id) CROSS JOIN LATERAL (
    SELECT * FROM job WHERE market_id = $1 AND job_id = named.id LIMIT 1
) AS found
WHERE entered < $2 AND state = ANY ($3::smallint[])
    AND ($4 = '' OR client_id = $4)
    AND ($5 = '' OR courier_id = $5)
ORDER BY entered DESC LIMIT $6
