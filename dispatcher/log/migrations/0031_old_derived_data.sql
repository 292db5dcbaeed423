-- Markets rebuild the snapshots of version 0.3.0 from the event log. They are compressed, so they are recognised by
-- their transaction (xmin), which precedes that of the first migration after 0.3.0.
DELETE FROM snapshot WHERE age(xmin) > (SELECT age(xmin) FROM migration WHERE number = 28);

-- Only version 0.5.0 stored a test with this name. `gig audit` computes a new result.
DELETE FROM audit_summary WHERE position('rising_take_rate'::bytea IN body) > 0;
