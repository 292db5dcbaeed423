-- Cash has accounts of its own, and policies that bundle use the route search. Convert every log at its next start.
UPDATE market SET needs_conversion = true;

ALTER TABLE account_entry
    ADD COLUMN netted bigint NOT NULL DEFAULT 0,
    -- Whether the entry is reversed, or reverses another one.
    ADD COLUMN reversed boolean NOT NULL DEFAULT false;

-- gig.v1.Account. A log with transfers gets new tables. The lines of other logs are of couriers (2) or reviewers (5).
ALTER TABLE pay_line ADD COLUMN account smallint NOT NULL DEFAULT 2;
UPDATE pay_line SET account = 5
WHERE (market_id, sequence, worker_id) IN (SELECT market_id, sequence, person_id FROM account_entry WHERE account = 5);
