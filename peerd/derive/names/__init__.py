"""Which global names a service has, and how the clusters' definitions of a name are merged."""
