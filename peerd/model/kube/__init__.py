"""Kubernetes, Gateway API and Istio objects, with only the fields that peerd reads.

Fields have the same names and defaults as in the API, but the names are in snake case. Decoding drops unknown
fields. The sources in peerd/sources produce these records, and derivation reads them.
"""
