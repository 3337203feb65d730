"""Turns the description of a cluster into commands that install Istio's and peerd's Helm charts."""
