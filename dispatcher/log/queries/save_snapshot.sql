-- Only the market's writer ($2) can save a snapshot. Some older ones stay, for earlier moments and past rounds: the
-- latest $6, and the first one in each interval of $7 events. For reports, so does the last one that is more than a day
-- before each month in UTC, and thus before that month in every time zone.
WITH saved AS (
    INSERT INTO snapshot (market_id, sequence, body, measures)
    SELECT market_id, $3, $4, $5 FROM market WHERE market_id = $1 AND epoch = $2 AND last_sequence >= $3
    ON CONFLICT (market_id, sequence) DO UPDATE SET body = excluded.body, measures = excluded.measures
), older AS (
    SELECT
        sequence,
        row_number() OVER (ORDER BY sequence DESC) AS age,
        row_number() OVER (PARTITION BY sequence / $7 ORDER BY sequence) AS place,
        month < lead(month) OVER (ORDER BY sequence) AS ends_month
    FROM snapshot
        LEFT JOIN event USING (market_id, sequence),
        date_trunc('month', time AT TIME ZONE 'UTC' + interval '1 day') AS month
    WHERE market_id = $1 AND sequence < $3
)
DELETE FROM snapshot USING older
WHERE snapshot.market_id = $1
    AND snapshot.sequence = older.sequence
    AND older.age > $6
    AND older.place > 1
    AND older.ends_month IS NOT TRUE
    AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $2)
