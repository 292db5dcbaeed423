-- Who last set a webhook, and when, in wall-clock microseconds. A later sign-out of this person pauses it.
ALTER TABLE webhook ADD set_by text NOT NULL DEFAULT '', ADD set_us bigint NOT NULL DEFAULT 0;
UPDATE webhook SET set_by = client_id;
