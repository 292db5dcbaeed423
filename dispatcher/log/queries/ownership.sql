-- Become and stay the only writer of a market.

-- name: acquire
-- An epoch is the time in microseconds, so that it grows also if a failover or a restore has lost later epochs. If the
-- clock is behind, it is above the log's epoch and above $2. The epoch of an unfinished restore stays negative.
-- Events that another program has appended are part of the log: continue after them.
INSERT INTO market (market_id, epoch)
VALUES ($1, greatest(extract(epoch FROM clock_timestamp()) * 1000000, $2::bigint + 1))
ON CONFLICT (market_id) DO UPDATE
SET
    epoch = CASE WHEN market.epoch < 0 THEN market.epoch + 1 ELSE greatest(market.epoch + 1, excluded.epoch) END,
    last_sequence = greatest(market.last_sequence, (SELECT max(sequence) FROM event WHERE market_id = $1))
RETURNING epoch, last_sequence, restored_sequence, is_rehearsal, served_time, pg_notify('gig_writer', market_id)

-- name: acquire_after
-- Fence the writer with the epoch $2, unless another process has already done so. After a failover, the log can
-- have an earlier epoch.
UPDATE market SET epoch = $2 + 1 WHERE market_id = $1 AND epoch <= $2 AND epoch > 0
RETURNING epoch, pg_notify('gig_writer', market_id)

-- name: epochs
SELECT market_id, epoch, last_sequence, coalesce(projection.sequence, 0) AS projected_sequence
FROM {log_end} AS log LEFT JOIN projection USING (market_id) WHERE market_id = ANY($1::text[])

-- name: set_epoch
UPDATE market SET epoch = $3 WHERE market_id = $1 AND epoch = $2 RETURNING epoch

-- name: set_session
-- Change settings of this session.
SELECT set_config(setting.name, setting.value, false) FROM unnest($1::text[], $2::text[]) AS setting (name, value)

-- name: try_locks
-- Lock each of these markets that is free.
SELECT market_id, pg_try_advisory_lock(hashtextextended(market_id, 7164190003)) AS locked
FROM unnest($1::text[]) AS wanted (market_id)

-- name: unlock
SELECT pg_advisory_unlock(hashtextextended($1, 7164190003))

-- name: lock_holder
-- pg_locks has the two halves of a bigint key in two columns.
SELECT pg_locks.pid, application_name, host(client_addr) AS address, backend_start
FROM pg_locks JOIN pg_stat_activity USING (pid)
WHERE locktype = 'advisory' AND granted AND objsubid = 1
    AND pg_locks.database = (SELECT oid FROM pg_database WHERE datname = current_database())
    AND (classid::bigint << 32) | objid::bigint = hashtextextended($1, 7164190003)

-- name: lock_market
-- The lock ends soon if the process that has it loses its network.
SELECT epoch, set_config('idle_in_transaction_session_timeout', '3s', true) FROM market WHERE market_id = $1 FOR UPDATE

-- name: end_backend
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = $1 AND backend_start = $2

-- name: identify_backend
-- A pid alone can name another backend later.
SELECT pid, backend_start FROM pg_stat_activity WHERE pid = pg_backend_pid()

-- name: end_silent_blockers
-- End the sessions named $2 that block the backend $1, also through others, and whose process has been silent for $3 s.
-- Only locks of rows and advisory locks count: readers, such as backups, hold neither.
WITH RECURSIVE chain (pid) AS (
    SELECT $1::int
    UNION
    SELECT unnest(pg_blocking_pids(pid)) FROM chain JOIN pg_stat_activity USING (pid)
    WHERE wait_event_type = 'Lock' AND wait_event IN ('transactionid', 'tuple', 'advisory')
)
SELECT pid, pg_terminate_backend(pid) FROM chain JOIN pg_stat_activity USING (pid)
WHERE pid <> $1 AND application_name = $2 AND usename = session_user
    AND wait_event_type = 'Client' AND state_change < clock_timestamp() - make_interval(secs => $3)

-- name: wait_for_writers
-- Wait for the transactions that write to a market now. Each holds one of these locks (see also lock_rewriting).
SELECT
    pg_advisory_xact_lock(hashtextextended($1, 7164190002)),
    (SELECT sequence FROM projection WHERE market_id = $1 FOR NO KEY UPDATE),
    (SELECT epoch FROM market WHERE market_id = $1 FOR NO KEY UPDATE)

-- name: timeline
-- The name of the present file of the write-ahead log begins with the timeline. pg_control_checkpoint() would show a
-- promotion only after the next checkpoint. A replica returns no row.
SELECT system_identifier, ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint
FROM pg_control_system() WHERE NOT pg_is_in_recovery()

-- name: commit_synchronously
-- Without this, a crash of the database could lose acknowledged events. Any other value is kept, and pinned for the
-- session, so that reloading the server's configuration cannot turn it off.
SELECT set_config('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), false)

-- name: uses_roads
SELECT uses_roads FROM market WHERE market_id = $1

-- name: set_uses_roads
UPDATE market SET uses_roads = $2 WHERE market_id = $1 AND uses_roads IS DISTINCT FROM $2

-- name: set_served_time
-- Only the writer with the epoch $2 can set it, and only if the log has its events up to $3, which include the record
-- of the previous outage. It waits for neither a lock nor a replica, because appends would queue behind it.
UPDATE market SET served_time = $4, last_sequence = greatest(last_sequence, $3)
WHERE market_id = (
    SELECT market_id FROM market
    WHERE market_id = $1 AND epoch = $2 AND (SELECT coalesce(max(sequence), 0) FROM event WHERE market_id = $1) >= $3
    FOR NO KEY UPDATE SKIP LOCKED
)
RETURNING set_config('synchronous_commit', 'local', true)
