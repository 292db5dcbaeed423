-- Find people, their history and their working time.

-- name: is_known
SELECT
    EXISTS (
        SELECT FROM job
        WHERE market_id = $1 AND (client_id = $2 OR courier_id = $2 OR (vendor_id = $2 AND vendor_id <> ''))
    )
    OR EXISTS (SELECT FROM person_history WHERE market_id = $1 AND person_id = $2)
    OR EXISTS (SELECT FROM courier_phase WHERE market_id = $1 AND courier_id = $2)
    OR EXISTS (SELECT FROM decision WHERE market_id = $1 AND person_id = $2)
    OR EXISTS (SELECT FROM review_opinion WHERE market_id = $1 AND reviewer_id = $2)
    OR EXISTS (SELECT FROM review WHERE market_id = $1 AND subject_id = $2)
    OR EXISTS (SELECT FROM webhook WHERE market_id = $1 AND client_id = $2 AND name = '')

-- name: is_in_events
SELECT EXISTS (SELECT FROM event WHERE market_id = $1 AND sequence > $3 AND position($2::bytea IN body) > 0)

-- name: people_with_text
SELECT DISTINCT person_id FROM (
    SELECT person_id FROM event_text
    WHERE market_id = $1 AND words @@ $2::text::tsquery AND person_id <> ''
    ORDER BY sequence DESC LIMIT $3
) AS found

-- name: accesses_of_person
-- Reads of a person's data, and reads of data about everyone in the market.
SELECT time, role, method, subject_id FROM access
WHERE market_id = $1 AND subject_id IN ($2, '') ORDER BY sequence

-- name: history_of_person
SELECT body FROM person_history JOIN event USING (market_id, sequence)
WHERE market_id = $1 AND person_id = $2 AND sequence < $3
ORDER BY sequence DESC LIMIT $4

-- name: phases_of_person
SELECT time, phase FROM courier_phase WHERE market_id = $1 AND courier_id = $2 ORDER BY sequence

-- name: phase_changes
SELECT courier_id, phase, sequence, (extract(epoch FROM time) * 1000000)::bigint AS micros
FROM courier_phase WHERE market_id = $1 ORDER BY courier_id, sequence

-- name: all_uncounted_time
SELECT courier_id, (extract(epoch FROM start_time) * 1000000)::bigint, (extract(epoch FROM end_time) * 1000000)::bigint
FROM uncounted_time WHERE market_id = $1 ORDER BY courier_id, sequence

-- name: last_phase_before
-- The courier's last change of phase that was logged before $3. Queries about later times can skip all earlier rows.
SELECT sequence FROM courier_phase AS phase
WHERE market_id = $1 AND courier_id = $2 AND time < $3
    AND (SELECT time FROM event WHERE market_id = $1 AND sequence = phase.sequence) < $3
ORDER BY sequence DESC LIMIT 1

-- name: phases
-- The periods that a courier spent in each phase between $3 and $4. A phase lasts until the next one. If a step was
-- reported late, its phase starts when the step happened, but not before the phase of the previous report.
-- Event $5 is before $3.
WITH begun AS (
    SELECT phase, sequence, max(time) OVER (ORDER BY sequence) AS start
    FROM courier_phase
    WHERE market_id = $1 AND courier_id = $2 AND sequence >= $5
),
period AS (
    SELECT phase, start, lead(start, 1, $4) OVER (ORDER BY sequence) AS finish FROM begun
)
SELECT phase, (extract(epoch FROM greatest(start, $3)) * 1000000)::bigint AS start_us,
    (extract(epoch FROM least(finish, $4)) * 1000000)::bigint AS end_us
FROM period WHERE phase > 0 AND finish > $3 AND start < $4

-- name: uncounted_time
-- A courier's contact gaps and outages that overlap the time between $3 and $4.
SELECT (extract(epoch FROM start_time) * 1000000)::bigint, (extract(epoch FROM end_time) * 1000000)::bigint, decision_id
FROM uncounted_time
WHERE market_id = $1 AND courier_id = $2 AND end_time > $3 AND start_time < $4
ORDER BY sequence
