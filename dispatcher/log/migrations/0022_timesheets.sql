-- The latest version of each shift that is paid by the hour. The event with the sequence has the whole record.
CREATE TABLE shift (
    market_id text NOT NULL,
    shift_id bigint NOT NULL,
    sequence bigint NOT NULL,
    courier_id text NOT NULL,
    start_time timestamptz NOT NULL,
    end_time timestamptz NOT NULL,
    PRIMARY KEY (market_id, shift_id)
);
CREATE INDEX shift_by_start ON shift (market_id, start_time);
CREATE INDEX shift_by_courier ON shift (market_id, courier_id, start_time);
