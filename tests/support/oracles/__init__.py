"""Says what the right answer is: models of ztunnel and istiod, and their recorded answers."""
