-- The latest times that the log went back to fewer than $2 events.
SELECT event.time, rewind.*
FROM (
    SELECT sequence - 1, lost_events, false FROM tree_leaf WHERE market_id = $1 AND lost_events > 0
    UNION ALL
    SELECT restored_sequence, 0, true FROM market WHERE market_id = $1
) AS rewind (last_sequence, lost_events, restored)
JOIN event ON event.market_id = $1 AND event.sequence = rewind.last_sequence + 1
WHERE rewind.last_sequence < $2
ORDER BY rewind.last_sequence DESC
LIMIT 10
