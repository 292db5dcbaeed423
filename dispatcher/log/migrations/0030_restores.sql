ALTER TABLE market
    -- Whether this is a restored copy that must not reach the real market's backups, webhooks or phones.
    ADD is_rehearsal boolean NOT NULL DEFAULT false,
    -- The backup folder of the latest restore. Its notes are read again when a rehearsal goes live.
    ADD restored_from text,
    -- What a restored market must repeat before it serves requests. See dispatcher.log.revocations.
    ADD pending_sign_outs text[] NOT NULL DEFAULT '{}',
    ADD pending_erasures text[] NOT NULL DEFAULT '{}',
    -- The keyed hashes of people whose next erasure only repeats one that erased_people already counts.
    ADD repeated_erasures text[] NOT NULL DEFAULT '{}',
    -- Whether the last server had road data, or null if that has not been recorded.
    ADD uses_roads boolean;
