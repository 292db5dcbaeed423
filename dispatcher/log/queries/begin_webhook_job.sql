-- Only a change that the client can see makes a new message.
INSERT INTO webhook_job AS sent (webhook_id, job_id, sequence, digest) VALUES ($1, $2, $3, $4)
ON CONFLICT (webhook_id, job_id) DO UPDATE
SET
    sequence = $3,
    digest = $4,
    message_id = CASE WHEN sent.digest = $4 THEN sent.message_id ELSE excluded.message_id END,
    delivered = sent.delivered AND sent.digest = $4
RETURNING message_id, delivered
