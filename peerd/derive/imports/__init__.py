"""What this cluster takes from its peers: their links, their gateways and their services."""
