"""The policies and routes that are attached to a service, and what they mean for its other names."""
