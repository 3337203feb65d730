"""Where the calls of each global name go, and the remote endpoints that take them there."""
