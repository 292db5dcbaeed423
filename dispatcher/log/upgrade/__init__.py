"""Convert the logs of earlier versions to the present form. No other package knows earlier forms.

``events`` converts one event. ``database`` rewrites a stored log, once. Log files are converted as they are read.
"""
