-- Subscriptions to Web Push. They are secrets, so they are not on the log.
CREATE TABLE push_subscription (
    market_id text NOT NULL,
    person_id text NOT NULL,
    device_id text NOT NULL,
    -- gig.v1.KeptSubscription
    record bytea NOT NULL,
    PRIMARY KEY (market_id, person_id, device_id)
);
