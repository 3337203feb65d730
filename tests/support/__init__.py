"""Helpers for all tests: real servers, simulated servers, and models of other programs (test oracles)."""
