-- The areas of the index $1, such as "01067 Dresden", that begin with the postcode $2.
SELECT DISTINCT part
FROM address_name, unnest(string_to_array(context, ', ')) AS part
WHERE index_id = $1 AND words @@ quote_literal($2::text)::tsquery AND starts_with(lower(replace(part, ' ', '')), $2)
