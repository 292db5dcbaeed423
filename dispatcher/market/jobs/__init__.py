"""The life of a job: quote, placing, progress, proofs, cancellation and failure."""
