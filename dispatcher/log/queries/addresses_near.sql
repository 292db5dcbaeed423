-- The points of the index $1 that are nearest to latitude $2 and longitude $3, within $4 and $5 degrees of these.
SELECT kind, names, house_number, coalesce(nullif(near.area, ''), name.area) AS area, context, near.position
FROM (
    SELECT * FROM address_point
    WHERE index_id = $1 AND position <@ box(point($2::float8 - $4, $3::float8 - $5), point($2 + $4, $3 + $5))
    ORDER BY ((position[0] - $2) / $4) ^ 2 + ((position[1] - $3) / $5) ^ 2
    LIMIT 20
) AS near
JOIN address_name AS name USING (index_id, name_id)
