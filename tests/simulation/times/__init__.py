"""The laws of time: each compares two runs that differ by one thing."""
