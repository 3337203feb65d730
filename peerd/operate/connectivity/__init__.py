"""`peerd multicluster test`: real calls between clusters, from Pods that the command starts."""
