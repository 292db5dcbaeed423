INSERT INTO shift (market_id, shift_id, sequence, courier_id, start_time, end_time)
SELECT $1, shift_id, sequence, courier_id, to_timestamp(start_s), to_timestamp(end_s)
FROM unnest($2::bigint[], $3::bigint[], $4::text[], $5::bigint[], $6::bigint[])
    AS added (shift_id, sequence, courier_id, start_s, end_s)
ON CONFLICT (market_id, shift_id) DO UPDATE
SET sequence = excluded.sequence, start_time = excluded.start_time, end_time = excluded.end_time
WHERE shift.sequence < excluded.sequence
