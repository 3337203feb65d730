"""Seeds of mode addon with weights, waypoints, subsets and rollouts (../README.md)."""
