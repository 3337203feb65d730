"""Access to the local API server: follow objects, write objects, and hold the Lease that allows writing."""
