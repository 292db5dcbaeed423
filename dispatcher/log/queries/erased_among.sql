-- The people ($2, with their keyed hashes in $3) who were erased, and with their pseudonym those who are being erased.
SELECT person.person_id, coalesce(erasure.pseudonym, '') AS pseudonym
FROM unnest($2::text[], $3::text[]) AS person (person_id, hash)
LEFT JOIN erasure ON erasure.market_id = $1 AND erasure.person_id = person.person_id
WHERE erasure.pseudonym IS NOT NULL OR person.hash IN (SELECT unnest(erased_people) FROM market WHERE market_id = $1)
