-- A month's pages go through the holders of each account in turn. A market's month overlaps at most two months in UTC.
CREATE INDEX account_entry_by_holder ON account_entry (
    market_id, month, (CASE WHEN month = '' THEN date_trunc('month', time AT TIME ZONE 'UTC') ELSE 'epoch' END),
    account, person_id
);

-- The events that name each person, in batches. A batch ends at last_sequence, and each offset counts back from there.
CREATE TABLE mention (
    market_id text NOT NULL,
    person_id text NOT NULL,
    last_sequence bigint NOT NULL,
    offsets smallint[] NOT NULL,
    PRIMARY KEY (market_id, person_id, last_sequence)
);

-- What a market's writer has derived from the log in the background. All of it can be derived again.
CREATE TABLE log_index (
    market_id text PRIMARY KEY,
    -- The sequence of the rewriting table for which this row and the mentions hold. Schema 36 rewrites without them.
    rewriting bigint NOT NULL,
    mentions_until bigint NOT NULL DEFAULT 0,
    -- The people in the Merkle tree's first people_until events, in the order of their numbers: JSON, with zlib.
    people_until bigint NOT NULL DEFAULT 0,
    people bytea,
    -- The live measures, as far as they have been rebuilt.
    measures bytea
);

-- An operator's webhook has been sent every change of a job up to this event.
ALTER TABLE webhook ADD COLUMN job_sequence bigint NOT NULL DEFAULT 0;
