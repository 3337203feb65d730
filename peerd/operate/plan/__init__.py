"""Plans of the commands that change clusters: steps as data, one executor, and printers."""
