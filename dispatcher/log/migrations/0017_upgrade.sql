-- Convert the logs of commit b5c4de13 at their next start.
UPDATE market SET needs_upgrade = true;
