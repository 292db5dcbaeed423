-- The Merkle tree of the log (dispatcher.log.tree). It follows from the events alone, and names nobody.
-- It has no foreign key, which would lock the row of the market that every append changes.
CREATE TABLE tree_leaf (
    market_id text NOT NULL,
    sequence bigint NOT NULL,
    chain bytea NOT NULL,
    -- The hashes of the subtrees of 1, 2, 4, ... leaves that end with this one, 32 bytes each.
    hashes bytea NOT NULL,
    -- Whether the event names somebody for the first time.
    introduces boolean NOT NULL,
    -- As in gig.v1.MarketResumed.
    lost_events bigint NOT NULL,
    PRIMARY KEY (market_id, sequence)
);
CREATE INDEX tree_leaf_introduces ON tree_leaf (market_id, sequence) WHERE introduces;
CREATE INDEX tree_leaf_after_loss ON tree_leaf (market_id, sequence) WHERE lost_events > 0;

-- The last event that came from a backup, if the market was restored.
ALTER TABLE market ADD restored_sequence bigint;
