"""Objects that peerd generates in its own cluster, for istiod and for people to read."""
