SELECT body FROM job WHERE market_id = $1 AND client_id = $2 AND number > 0 ORDER BY entered DESC LIMIT $3
