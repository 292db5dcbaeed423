-- The periods of a shift in which a courier's waiting does not count as time online: contact gaps that have ended, and
-- outages. Only shifts that are paid per job have them.
CREATE TABLE uncounted_time (
    market_id text NOT NULL,
    courier_id text NOT NULL,
    sequence bigint NOT NULL,
    start_time timestamptz NOT NULL,
    end_time timestamptz NOT NULL,
    -- The decision about a contact gap. Empty for an outage.
    decision_id text NOT NULL,
    PRIMARY KEY (market_id, courier_id, sequence)
);
CREATE INDEX uncounted_time_by_end ON uncounted_time (market_id, courier_id, end_time);
