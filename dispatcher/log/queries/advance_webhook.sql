UPDATE webhook SET cursor = $2 WHERE webhook_id = $1
