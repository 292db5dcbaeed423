UPDATE webhook SET failure = $2, failed_message_id = $3, paused = $4 WHERE webhook_id = $1
