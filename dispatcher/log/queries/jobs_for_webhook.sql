-- The jobs whose present state a client's webhook may lack.
SELECT number, job_id
FROM webhook JOIN job USING (market_id, client_id) LEFT JOIN webhook_job AS sent USING (webhook_id, job_id)
WHERE webhook_id = $1 AND number > cursor AND (sent.delivered AND sent.sequence = job.sequence) IS NOT TRUE
