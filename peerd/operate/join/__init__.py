"""`peerd join` and `peerd leave`: add peerd to a running Istio, and take it out again."""
