-- Convert the logs of commit b5c4de13 at their next start. That commit clears needs_upgrade, and it serves a market
-- again if this version refuses the log. So this version has a column of its own.
ALTER TABLE market ADD COLUMN needs_conversion boolean NOT NULL DEFAULT false;
UPDATE market SET needs_conversion = true;
