"""Which connections of a call between clusters the NetworkPolicies drop."""
