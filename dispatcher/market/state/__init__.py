"""What a market keeps: one module for each subject, and the drafts of a decision's events."""
