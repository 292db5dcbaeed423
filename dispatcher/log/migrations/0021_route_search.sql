-- Policies that bundle jobs now use the route search. Convert every log at its next start.
UPDATE market SET needs_conversion = true;
