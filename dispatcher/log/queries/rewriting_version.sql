-- A value that changes whenever the log is rewritten or gets another writer.
SELECT concat(epoch, ' ', rewriting.xmin) FROM market LEFT JOIN rewriting USING (market_id) WHERE market_id = $1
