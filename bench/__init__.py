"""Benchmarks: `make bench` lists them, `make bench NAME=peering` runs one."""
