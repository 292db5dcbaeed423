SELECT word FROM address_word WHERE index_id = $1 AND word = ANY($2::text[])
