-- What a market's writer derives from the log in the background. Only the writer with the epoch $2 can change it.

-- name: drop_stale_index
-- An earlier release may have erased somebody without the index. Then it must be built again.
WITH stale AS (
    DELETE FROM log_index
    WHERE market_id = $1 AND rewriting <> coalesce((SELECT sequence FROM rewriting WHERE market_id = $1), 0)
    RETURNING market_id
)
DELETE FROM mention WHERE market_id = $1 AND EXISTS (TABLE stale)

-- name: open_index
INSERT INTO log_index (market_id, rewriting)
VALUES ($1, coalesce((SELECT sequence FROM rewriting WHERE market_id = $1), 0))
ON CONFLICT DO NOTHING

-- name: mentions_until
SELECT mentions_until FROM log_index WHERE market_id = $1

-- name: advance_mentions
UPDATE log_index SET mentions_until = $4
WHERE market_id = $1 AND mentions_until = $3 AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $2)
RETURNING true

-- name: mentions
-- The events that name one of the people $2, and those up to $4 of the jobs $3.
SELECT last_sequence - unnest(offsets) AS sequence FROM mention WHERE market_id = $1 AND person_id = ANY ($2::text[])
UNION SELECT sequence FROM job_history WHERE market_id = $1 AND job_id = ANY ($3::text[]) AND sequence <= $4
ORDER BY sequence

-- name: delete_mentions
DELETE FROM mention WHERE market_id = $1 AND person_id = $2

-- name: tree_people
SELECT people_until, people FROM log_index
WHERE market_id = $1 AND people IS NOT NULL
    AND rewriting = coalesce((SELECT sequence FROM rewriting WHERE market_id = $1), 0)

-- name: count_new_people
-- The number of sealed events that introduce people who are not stored yet.
SELECT count(*) FROM tree_leaf
WHERE market_id = $1 AND introduces AND sequence > (SELECT people_until FROM log_index WHERE market_id = $1)

-- name: save_tree_people
UPDATE log_index SET people_until = $3, people = $4
WHERE market_id = $1 AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $2)

-- name: rebuilt_measures
SELECT measures FROM log_index WHERE market_id = $1

-- name: save_rebuilt_measures
UPDATE log_index SET measures = $3
WHERE market_id = $1 AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $2)

-- name: save_snapshot_measures
UPDATE snapshot SET measures = $4
WHERE market_id = $1 AND sequence = $3 AND EXISTS (SELECT FROM market WHERE market_id = $1 AND epoch = $2)

-- name: rewrite_index
UPDATE log_index SET people = $2, measures = $3 WHERE market_id = $1
