UPDATE webhook_job SET delivered = true WHERE webhook_id = $1 AND job_id = $2 AND message_id = $3
