-- Functions that read serialized messages of Protocol Buffers, and the pseudonyms of people.
--
-- They run in the session of an analyst and get whole records, with real ids and the market's secret. So they must use
-- nothing that the analyst can define: each function sets its search_path, and variables name the schema of bytea,
-- because a session can compile a function without its settings.

-- Return the fields of a message by number. A number is still a varint. Of a repeated field, the first value.
CREATE OR REPLACE FUNCTION gig_protobuf.fields(message bytea) RETURNS bytea[]
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE COST 2000 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    place int := 0;
    size int := octet_length(message);
    key int;
    start int;
    length int;
    shift int;
    byte int;
    found pg_catalog.bytea[] := '{}';
BEGIN
    WHILE place < size LOOP
        -- include next_field.sql
        IF found[key >> 3] IS NULL THEN
            found[key >> 3] := substr(message, start + 1, place - start);
        END IF;
    END LOOP;
    RETURN found;
END $$;

-- Return each message of a repeated field, in order.
CREATE OR REPLACE FUNCTION gig_protobuf.repeated(message bytea, number int) RETURNS SETOF bytea
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE COST 2000 ROWS 4 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    place int := 0;
    size int := octet_length(message);
    key int;
    start int;
    length int;
    shift int;
    byte int;
BEGIN
    WHILE place < size LOOP
        -- include next_field.sql
        IF key >> 3 = number THEN
            RETURN NEXT substr(message, start + 1, place - start);
        END IF;
    END LOOP;
END $$;

-- Return the kind of an event: the number of its body, the first field from 10 on.
CREATE OR REPLACE FUNCTION gig_protobuf.event_kind(event bytea) RETURNS int
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE COST 500 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    place int := 0;
    size int := octet_length(event);
    key int;
BEGIN
    WHILE place < size LOOP
        key := get_byte(event, place);
        IF key > 127 THEN
            RETURN ((key & 127) | (get_byte(event, place + 1) << 7)) >> 3;
        ELSIF key >= 80 THEN
            RETURN key >> 3;
        ELSIF key & 7 = 2 THEN
            -- Time and request have fewer than 128 bytes, or a length of two bytes.
            key := get_byte(event, place + 1);
            IF key > 127 THEN
                place := place + 3 + ((key & 127) | (get_byte(event, place + 2) << 7));
            ELSE
                place := place + 2 + key;
            END IF;
        ELSE
            place := place + 1;
            WHILE get_byte(event, place) > 127 LOOP
                place := place + 1;
            END LOOP;
            place := place + 1;
        END IF;
    END LOOP;
    RETURN 0;
END $$;

-- Return the number that a varint holds; 0 for an absent field.
CREATE OR REPLACE FUNCTION gig_protobuf.integer(varint bytea) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE COST 200 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    value bigint;
BEGIN
    IF varint IS NULL THEN
        RETURN 0;
    END IF;
    value := get_byte(varint, 0) & 127;
    FOR place IN 1 .. octet_length(varint) - 1 LOOP
        value := value | ((get_byte(varint, place) & 127)::bigint << (7 * place));
    END LOOP;
    RETURN value;
END $$;

-- Return the numbers of a packed field, in order.
CREATE OR REPLACE FUNCTION gig_protobuf.integers(packed bytea) RETURNS bigint[]
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE COST 2000 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    value bigint := 0;
    shift int := 0;
    byte int;
    found bigint[] := '{}';
    count int := 0;
BEGIN
    FOR place IN 0 .. octet_length(packed) - 1 LOOP
        byte := get_byte(packed, place);
        value := value | ((byte & 127)::bigint << shift);
        IF byte < 128 THEN
            count := count + 1;
            found[count] := value;
            value := 0;
            shift := 0;
        ELSE
            shift := shift + 7;
        END IF;
    END LOOP;
    RETURN found;
END $$;

-- Return the value of a double (IEEE 754, little-endian); 0 for an absent field.
CREATE OR REPLACE FUNCTION gig_protobuf.number(bits bytea) RETURNS double precision
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE COST 200 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    exponent int;
    mantissa bigint := 0;
    sign int := 1;
BEGIN
    IF bits IS NULL THEN
        RETURN 0;
    END IF;
    exponent := ((get_byte(bits, 7) & 127) << 4) | (get_byte(bits, 6) >> 4);
    mantissa := get_byte(bits, 6) & 15;
    FOR place IN REVERSE 5 .. 0 LOOP
        mantissa := (mantissa << 8) | get_byte(bits, place);
    END LOOP;
    IF get_byte(bits, 7) > 127 THEN
        sign := -1;
    END IF;
    IF exponent = 2047 THEN
        RETURN CASE WHEN mantissa = 0 THEN sign * 'Infinity'::double precision ELSE 'NaN' END;
    ELSIF exponent = 0 THEN
        RETURN 0;
    END IF;
    RETURN sign * (mantissa | (1::bigint << 52)) * 2::double precision ^ (exponent - 1075);
END $$;

-- Return the microseconds of a Timestamp or Duration.
CREATE OR REPLACE FUNCTION gig_protobuf.micros(message bytea) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE COST 1000 SET search_path = pg_catalog, pg_temp AS $$
DECLARE
    parts pg_catalog.bytea[] := gig_protobuf.fields(message);
BEGIN
    RETURN gig_protobuf.integer(parts[1]) * 1000000 + gig_protobuf.integer(parts[2]) / 1000;
END $$;

-- Return the time of a Timestamp.
CREATE OR REPLACE FUNCTION gig_protobuf.moment(message bytea) RETURNS timestamptz
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE COST 1000 SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN 'epoch'::timestamptz + gig_protobuf.micros(message) * interval '1 microsecond';
END $$;

-- The keys of pseudonyms by market, as hexadecimal text. NULL for roles that can read the log: they see real ids.
CREATE OR REPLACE VIEW gig_protobuf.pseudonym_keys AS
SELECT CASE WHEN NOT has_table_privilege('event'::regclass, 'SELECT') THEN (
    SELECT coalesce(jsonb_object_agg(market_id, encode(sha256(secret || 'tables'), 'hex')), '{}') FROM (
        SELECT market_id, (gig_protobuf.fields((gig_protobuf.fields(body))[10]))[2] AS secret
        FROM event WHERE sequence = 1 AND market_id IN (SELECT market_id FROM market)
    ) AS opened WHERE secret IS NOT NULL
) END AS keys;

-- Return the id of a person, or the pseudonym if there are keys. Without a key of the market, return NULL.
-- Not in the language sql, whose plans contain the arguments: every role can print plans with debug_print_plan.
CREATE OR REPLACE FUNCTION gig_protobuf.person(person_id text, market_id text, keys jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE PARALLEL SAFE SET search_path = pg_catalog, pg_temp AS $$
BEGIN
    RETURN CASE WHEN keys IS NULL THEN person_id ELSE
        'p-' || left(encode(sha256(decode(keys ->> market_id, 'hex') || convert_to(person_id, 'UTF8')), 'hex'), 20)
    END;
END $$;
