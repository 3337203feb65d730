"""What this cluster's east-west gateways serve, and where peers reach them."""
