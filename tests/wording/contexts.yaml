no-current: has no current context; use --context
unknown: has no context {0}; it has {1}
