"""Generate the reports required by the Platform Work Directive, (EU) 2024/2831, from a market's event log.

The modules form a pipeline. ``request`` specifies the report type and period, ``reading`` fetches the relevant events,
and ``evidence`` aggregates them. ``figures`` then computes the statistics, ``pages`` adds the text, and ``files``
writes and verifies the JSON, HTML and PDF output.
"""
