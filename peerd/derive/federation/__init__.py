"""Global services: what this cluster exports and imports, and how requests reach other clusters."""
