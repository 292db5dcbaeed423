-- Add an index, and let the rows that this transaction copies belong to it. No row if the digest is known.
INSERT INTO address_index (digest)
SELECT $1 WHERE NOT EXISTS (SELECT FROM address_index WHERE digest = $1)
RETURNING set_config('gig.address_index', index_id::text, true)
