"""peerd: an Istio ambient control plane that peers with the control planes of other clusters."""

__version__ = "0.13.0"
