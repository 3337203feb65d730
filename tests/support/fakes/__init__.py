"""Stand-ins for other programs, for the network and for time."""
