"""`peerd multicluster check`: `gather` reads facts, pure functions check them, `report` prints the result."""
