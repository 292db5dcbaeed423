-- Events after $2, up to $3, that may name a person, and events of the person's jobs, which contain labels of places.
SELECT sequence, body FROM event
WHERE market_id = $1 AND sequence > $2 AND sequence <= $3 AND (
    position($4::bytea IN body) > 0
    OR position($5::bytea IN body) > 0
    OR position($6::bytea IN body) > 0
    OR sequence IN (
        SELECT sequence FROM job_history
        WHERE market_id = $1 AND job_id = ANY ($7::text[]) AND sequence > $2 AND sequence <= $3
    )
)
ORDER BY sequence
