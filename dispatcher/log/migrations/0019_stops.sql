-- A job has become one list of stops. Convert every log at its next start.
UPDATE market SET needs_conversion = true;
