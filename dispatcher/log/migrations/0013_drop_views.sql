-- Remove the views for analysts, their functions and their role, which `gig postgres dsn` has created in some databases.
-- Nothing cascades: an object stays if somebody has built on it, if a query holds it, or if this user does not own it.
DO $$
DECLARE
    removal text;
    name text;
    removals text[];
BEGIN
    IF to_regnamespace('gig_protobuf') IS NULL THEN
        RETURN;
    END IF;
    SET LOCAL lock_timeout = '1s';
    FOREACH name IN ARRAY ARRAY[
        'jobs', 'stops', 'offers', 'rounds', 'surge_ticks', 'pay_lines', 'ledger_entries',
        'shifts', 'phases', 'ratings', 'decisions', 'reviews', 'interventions'
    ] LOOP
        removals := removals || format('DROP VIEW IF EXISTS gig_v1.%I', name);
    END LOOP;
    removals := removals || ARRAY[
        -- The functions call each other, so a view that stays needs all of them.
        'DROP VIEW IF EXISTS gig_protobuf.pseudonym_keys;
         DROP FUNCTION IF EXISTS gig_protobuf.fields, gig_protobuf.repeated, gig_protobuf.event_kind,
             gig_protobuf.integer, gig_protobuf.integers, gig_protobuf.number, gig_protobuf.micros,
             gig_protobuf.moment, gig_protobuf.person;
         DROP SCHEMA gig_protobuf',
        'DROP SCHEMA IF EXISTS gig_v1',
        'DROP ROLE IF EXISTS gig_analyst'
    ];
    FOREACH removal IN ARRAY removals LOOP
        BEGIN
            EXECUTE removal;
        EXCEPTION WHEN OTHERS THEN
            RAISE WARNING 'gig-dispatch leaves an object that it no longer uses: %', SQLERRM;
        END;
    END LOOP;
END $$;
