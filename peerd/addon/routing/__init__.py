"""Encodes the shares of peerd/routing as the endpoints and whole weights that istiod can express."""
