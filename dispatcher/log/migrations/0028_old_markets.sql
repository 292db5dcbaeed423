-- The measures of a market from its first event up to one sequence, as JSON compressed by zlib. Those in snapshots
-- cover a week.
CREATE TABLE whole_measures (
    market_id text PRIMARY KEY REFERENCES market,
    sequence bigint NOT NULL,
    measures bytea NOT NULL
);

-- An erasure searches the log in parts.
CREATE INDEX job_history_by_sequence ON job_history (market_id, sequence);
