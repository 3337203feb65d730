"""Kubernetes, Gateway API and Istio objects, with only the fields that peerd reads.

Fields have the API's names in snake case and the API's defaults. Decoding drops unknown fields. The sources
in peerd/sources produce these records, and derivation reads them.
"""
