"""Mode standalone: what peerd adds where it serves the ztunnels and signs their certificates."""
