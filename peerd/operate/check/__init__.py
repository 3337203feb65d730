"""`peerd multicluster check`: gather the facts of each cluster, check them, and print a report.

`gather` reads the facts. The checks are pure functions that turn facts into report lines. `report` prints the
lines.
"""
