-- An epoch is the time in microseconds, so that it grows also if a failover or a restore has lost later epochs. If the
-- clock is behind, it is above the log's epoch and above $2. The epoch of an unfinished restore stays negative.
-- Events that another program has appended are part of the log: continue after them.
INSERT INTO market (market_id, epoch)
VALUES ($1, greatest(extract(epoch FROM clock_timestamp()) * 1000000, $2::bigint + 1))
ON CONFLICT (market_id) DO UPDATE
SET
    epoch = CASE WHEN market.epoch < 0 THEN market.epoch + 1 ELSE greatest(market.epoch + 1, excluded.epoch) END,
    last_sequence = greatest(market.last_sequence, (SELECT max(sequence) FROM event WHERE market_id = $1))
RETURNING epoch, last_sequence, pg_notify('gig_writer', market_id)
