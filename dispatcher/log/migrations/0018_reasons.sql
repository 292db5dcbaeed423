-- The reason of a pay line: gig.v1.Reason, serialized. If it is empty, the column "rule" has a text.
ALTER TABLE pay_line ADD COLUMN why bytea NOT NULL DEFAULT '';
