-- Three kinds of pay floors have become one. Convert every log at its next start.
UPDATE market SET needs_conversion = true;
