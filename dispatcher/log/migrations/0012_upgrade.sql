-- Whether the log can hold events of earlier forms (dispatcher.log.upgrade). New and restored logs hold none.
ALTER TABLE market ADD COLUMN needs_upgrade boolean NOT NULL DEFAULT false;
UPDATE market SET needs_upgrade = true;
