UPDATE webhook SET secret = $2, failure = $3, failed_message_id = '', paused = true, set_by = ''
WHERE webhook_id = $1
RETURNING *
