"""The life of a job: quote, place, stops, progress, proofs, ETAs, tracking, cancellation, failure and tips."""
