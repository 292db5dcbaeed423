-- Prepare the rows that this transaction has copied for fast searches.
SELECT gin_clean_pending_list(oid)
FROM pg_class
WHERE oid = 'address_name_words'::regclass AND pg_has_role(relowner, 'USAGE');
ANALYZE address_name, address_point, address_word;
