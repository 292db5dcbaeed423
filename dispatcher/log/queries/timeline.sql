-- The name of the present file of the write-ahead log begins with the timeline. pg_control_checkpoint() would show a
-- promotion only after the next checkpoint. A replica returns no row.
SELECT system_identifier, ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint
FROM pg_control_system() WHERE NOT pg_is_in_recovery()
