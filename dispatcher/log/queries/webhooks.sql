-- The webhook of the client $2, or all webhooks if $2 is empty.
SELECT * FROM webhook WHERE market_id = $1 AND $2 IN ('', client_id) ORDER BY client_id, name
