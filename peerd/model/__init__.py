"""Frozen records that the other packages share: pure values without IO."""
