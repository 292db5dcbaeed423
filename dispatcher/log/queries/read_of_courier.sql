-- Events after $2, up to $3, that settle a round ($4), may name a courier ($5) or may set a policy ($6). Bytes can
-- match by chance, so the caller checks each event again.
SELECT body FROM event
WHERE market_id = $1 AND sequence > $2 AND sequence <= $3
    AND (
        position($4::bytea IN substring(body FROM 1 FOR 64)) > 0
        OR position($5::bytea IN body) > 0
        OR position($6::bytea IN body) > 0
    )
ORDER BY sequence
