"""The objects of this cluster, read without regard to other clusters."""
