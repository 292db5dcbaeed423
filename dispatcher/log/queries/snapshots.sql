-- Save, read and delete snapshots.

-- name: save_snapshot
-- Only the market's writer ($2) can save a snapshot. Some older ones stay, for earlier moments and past rounds: the
-- latest $6, and the first one in each interval of $7 events. For reports, so does the last one that is more than a day
-- before each month in UTC, and thus before that month in every time zone.
WITH saved AS (
    INSERT INTO snapshot (market_id, sequence, body, measures)
    SELECT market_id, $3, $4, $5 FROM {log_end} AS log WHERE market_id = $1 AND epoch = $2 AND last_sequence >= $3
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

-- name: drop_old_snapshots
-- Old snapshots contain old positions. The latest one stays, because a restart needs it.
WITH measures AS (DELETE FROM whole_measures WHERE market_id = $1 AND sequence <= $2)
DELETE FROM snapshot
WHERE market_id = $1 AND sequence <= $2
    AND sequence < (SELECT max(sequence) FROM snapshot WHERE market_id = $1)

-- name: drop_snapshot
DELETE FROM snapshot WHERE market_id = $1 AND sequence = $2

-- name: rewrite_snapshot
UPDATE snapshot SET body = $3, measures = $4 WHERE market_id = $1 AND sequence = $2

-- name: snapshot_before
SELECT body, measures FROM snapshot WHERE market_id = $1 AND sequence < $2 ORDER BY sequence DESC LIMIT 1

-- name: snapshot_measures
SELECT measures FROM snapshot WHERE market_id = $1 AND sequence = $2

-- name: snapshot_sequences
SELECT sequence FROM snapshot WHERE market_id = $1 ORDER BY sequence DESC

-- name: measures_before
-- The measures of the last snapshot whose event is earlier than $2, in Unix microseconds.
SELECT measures FROM snapshot
WHERE market_id = $1
    AND (SELECT extract(epoch FROM time) * 1000000 FROM event WHERE market_id = $1 AND sequence = snapshot.sequence)
        < $2::bigint
ORDER BY sequence DESC LIMIT 1

-- name: whole_measures
SELECT measures FROM whole_measures WHERE market_id = $1

-- name: save_whole_measures
-- Only the market's writer ($2) can save them.
INSERT INTO whole_measures (market_id, sequence, measures)
SELECT market_id, $3, $4 FROM market WHERE market_id = $1 AND epoch = $2
ON CONFLICT (market_id) DO UPDATE SET sequence = excluded.sequence, measures = excluded.measures

-- name: rewrite_whole_measures
UPDATE whole_measures SET measures = $2 WHERE market_id = $1
