-- Webhooks (gig.v1.Webhook). They are not on the log, so that no export or backup holds their secrets.
CREATE TABLE webhook (
    webhook_id uuid PRIMARY KEY DEFAULT gen_random_uuid(),
    market_id text NOT NULL REFERENCES market,
    client_id text NOT NULL,
    name text NOT NULL,
    url text NOT NULL,
    kinds text[] NOT NULL,
    secret text NOT NULL,
    -- It gets the events after this sequence. A client's webhook gets the jobs after this number.
    cursor bigint NOT NULL,
    failure text NOT NULL DEFAULT '',
    paused boolean NOT NULL DEFAULT false,
    failed_message_id text NOT NULL DEFAULT '',
    skip_message_id text NOT NULL DEFAULT '',
    UNIQUE (market_id, client_id, name)
);

-- The latest message about each job for a client's webhook.
CREATE TABLE webhook_job (
    webhook_id uuid NOT NULL REFERENCES webhook ON DELETE CASCADE,
    job_id text NOT NULL,
    -- The job's last event, and a keyed hash of what the client saw after it.
    sequence bigint NOT NULL,
    digest bytea NOT NULL,
    message_id text NOT NULL DEFAULT gen_random_uuid(),
    delivered boolean NOT NULL DEFAULT false,
    PRIMARY KEY (webhook_id, job_id)
);
