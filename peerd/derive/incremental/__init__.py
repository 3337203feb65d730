"""The engine of derivation: when an input changes, only the records that depend on it are derived again."""
