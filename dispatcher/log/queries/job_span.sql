-- A job's state, when it was placed, when it joined the queue if it was booked for later, and its last event.
SELECT
    job.state,
    min(job_history.sequence) FILTER (WHERE kind = 'job_placed') AS placed,
    min(job_history.sequence) FILTER (WHERE kind = 'job_queued') AS queued,
    max(job_history.sequence) FILTER (
        WHERE kind NOT IN (
            'job_rated', 'tip_added', 'rating_revised', 'review_opened', 'review_decided', 'progress_flagged',
            'operator_acted', 'job_refunded', 'lost_job_completed', 'work_reported_late', 'proof_added'
        )
    ) AS last
FROM job_history JOIN job USING (market_id, job_id)
WHERE market_id = $1 AND job_id = $2
GROUP BY job.state
