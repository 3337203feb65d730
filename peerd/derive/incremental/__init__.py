"""The engine of derivation: when an input changes, it derives only the dependent records again."""
