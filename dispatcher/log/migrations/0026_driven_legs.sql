-- The leg that the courier drove up to this event. NULL if the event records none.
ALTER TABLE courier_phase ADD COLUMN metres bigint;
