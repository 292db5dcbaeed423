-- Only the market's writer ($2) can save a snapshot. Some older ones stay, for earlier moments and past rounds: the
-- latest $6, and the first one in each interval of $7 events.
WITH saved AS (
    INSERT INTO snapshot (market_id, sequence, body, measures)
    SELECT market_id, $3, $4, $5 FROM market WHERE market_id = $1 AND epoch = $2 AND last_sequence >= $3
    ON CONFLICT (market_id, sequence) DO UPDATE SET body = excluded.body, measures = excluded.measures
), older AS (
    SELECT
        sequence,
        row_number() OVER (ORDER BY sequence DESC) AS age,
        row_number() OVER (PARTITION BY sequence / $7 ORDER BY sequence) AS place
    FROM snapshot WHERE market_id = $1 AND sequence < $3
)
DELETE FROM snapshot USING older
WHERE snapshot.market_id = $1
    AND snapshot.sequence = older.sequence
    AND older.age > $6
    AND older.place > 1
    AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $2)
