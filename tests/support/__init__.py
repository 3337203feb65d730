"""Helpers for all tests. `apiserver`, `helm` and `h2spec` are real programs, which `go_build.py` builds."""
