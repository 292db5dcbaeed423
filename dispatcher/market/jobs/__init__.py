"""The life of a job: stops and their schedule, quote, place, progress, proofs, cancellation and failure."""
