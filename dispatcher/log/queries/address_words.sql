-- The words of the index $1 that may be one typing error away from the typed words $2. Such a word has the same first
-- or last half, and at most one other letter. $3: whether each typed word may be unfinished; longer words are then cut.
SELECT DISTINCT typed, left(word, length(typed) + 1) AS word, length(word) > length(typed) + 1 AS is_cut
FROM unnest($2::text[], $3::bool[]) AS term (typed, is_unfinished),
    left(typed, greatest(length(typed) / 2, 1)) AS head,
    reverse(right(typed, greatest((length(typed) - 1) / 2, 1))) AS tail,
    LATERAL (
        SELECT word FROM address_word WHERE index_id = $1 AND word BETWEEN head AND head || chr(1114111)
        UNION ALL
        SELECT word FROM address_word WHERE index_id = $1 AND reverse(word) BETWEEN tail AND tail || chr(1114111)
    ) AS near
WHERE length(word) >= length(typed) - 1
    AND (is_unfinished OR length(word) <= length(typed) + 1)
    AND length(translate(left(word, length(typed)), typed, '')) <= 1
