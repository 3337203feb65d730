"""Pure functions that compute workloads, services, policies and exports from objects and imports.

Each kind has its own file.
"""
