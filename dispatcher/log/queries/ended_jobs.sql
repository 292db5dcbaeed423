-- An empty id selects every job.
SELECT entered, body FROM job
WHERE market_id = $1 AND entered < $2 AND state = ANY ($3::smallint[])
    AND ($4 = '' OR client_id = $4)
    AND ($5 = '' OR courier_id = $5)
ORDER BY entered DESC LIMIT $6
