"""The life of a job: quote, place, progress, proofs, ETAs, cancellation and failure."""
