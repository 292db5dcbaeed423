-- Streets and places of the index $1 that match the query $2, and whose name matches $3, with their houses among the
-- typed words $5. At most $8 names. First come those whose whole name matches $4, then those with most typed words,
-- then those near latitude $6 and longitude $7.
WITH found AS (
    SELECT * FROM address_name
    WHERE index_id = $1 AND words @@ $2::text::tsquery AND name_words @@ $3::text::tsquery
    ORDER BY
        name_words @@ $4::text::tsquery DESC,
        length(words) - length(ts_delete(words, $5::text[])) DESC,
        length(name_words) - length(ts_delete(name_words, $5::text[])) DESC,
        (position[0] - $6) ^ 2 + ((position[1] - $7) * cosd($6)) ^ 2,
        length(names),
        name_id
    LIMIT $8
)
SELECT kind, names, '' AS house_number, area, context, position FROM found
UNION ALL
SELECT kind, names, house_number, house.area, context, house.position
FROM found, LATERAL (
    SELECT * FROM address_point
    WHERE (index_id, name_id) = ($1, found.name_id) AND house_number <> '' AND (
        first_word = ANY($5)
        -- A range such as 10-14.
        OR house_number ~ '[-–]' AND EXISTS (
            SELECT FROM unnest($5) AS typed, regexp_match(house_number, '^([0-9]{1,5}) ?[-–] ?([0-9]{1,5})$') AS ends
            WHERE substring(typed FROM '^[0-9]{1,5}$')::int BETWEEN ends[1]::int AND ends[2]::int
        )
    )
    ORDER BY length(house_number), house_number
    LIMIT 12
) AS house
