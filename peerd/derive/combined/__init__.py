"""Global services: our own services and the imported ones, combined under each name."""
