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
