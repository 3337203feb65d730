"""The catalogue of problems, with one file for each area. CONTRIBUTING.md says how to add a problem."""
