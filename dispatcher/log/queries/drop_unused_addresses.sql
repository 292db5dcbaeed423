-- Delete the indexes that no market uses.
WITH unused AS (
    DELETE FROM address_index WHERE index_id NOT IN (SELECT index_id FROM address_market) RETURNING index_id
), names AS (
    DELETE FROM address_name WHERE index_id IN (TABLE unused) AND EXISTS (TABLE unused)
), points AS (
    DELETE FROM address_point WHERE index_id IN (TABLE unused) AND EXISTS (TABLE unused)
)
DELETE FROM address_word WHERE index_id IN (TABLE unused) AND EXISTS (TABLE unused)
