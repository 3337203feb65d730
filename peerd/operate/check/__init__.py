"""`peerd check`: `gather` reads facts, pure functions check them, `report` prints the result."""
