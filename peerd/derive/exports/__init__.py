"""What this cluster offers to its peers: its services, their endpoints, and its own description."""
