-- Replace the subscriptions of the person $2 by the records $4 of the devices $3.
WITH ended AS (
    DELETE FROM push_subscription WHERE market_id = $1 AND person_id = $2 AND device_id <> ALL($3::text[])
)
INSERT INTO push_subscription (market_id, person_id, device_id, record)
SELECT $1, $2, * FROM unnest($3::text[], $4::bytea[])
ON CONFLICT (market_id, person_id, device_id) DO UPDATE SET record = excluded.record
