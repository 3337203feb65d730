"""How the policies and the waypoint of a global service differ between clusters."""
