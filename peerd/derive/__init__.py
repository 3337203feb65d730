"""Pure functions that compute workloads, services, policies and exports from objects and imports."""
