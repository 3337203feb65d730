"""Mode addon: what peerd shows to an unmodified istiod, which keeps its proxies."""
