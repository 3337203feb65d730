"""A policy, and the ways in which a file may hide it."""

import json

import yaml

POLICY = """\
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata:
  name: only-front
  namespace: shop
spec:
  rules: [{from: [{source: {namespaces: [front]}}]}]
"""
MALFORMED = {
    "a tab": POLICY + "\tstray: tab\n",
    "half in UTF-16": "---\n" + POLICY.encode("utf-16-le").decode(),
    "empty": "\n",
    "zeros": "\0" * 100,
    "cut in the first word": POLICY[:6],
    "cut in apiVersion": POLICY[:20],
    "apiversion": POLICY.replace("apiVersion", "apiversion"),
    "no version": POLICY.replace("/v1", ""),
    "another version": POLICY.replace("/v1", "/v2"),
    "another group": POLICY.replace("security.", "networking."),
    "Kind": POLICY.replace("kind", "Kind"),
    "kind misspelt": POLICY.replace("Authoriz", "Authoris"),
    "kind in lower case": POLICY.replace("AuthorizationPolicy", "authorizationpolicy"),
    "kind shortened": POLICY.replace("AuthorizationPolicy", "AuthPolicy"),
    "kind is a list": POLICY.replace("AuthorizationPolicy", "[AuthorizationPolicy]"),
    "no head": POLICY.split("\n", 2)[2],
    "metdata": POLICY.replace("metadata", "metdata"),
    "metadata not indented": POLICY.replace("  name", "name"),
    "namespace in the name": POLICY.replace("only-front", "shop/only-front"),
    "nmae": POLICY.replace("name:", "nmae:"),
    "namespace not indented": POLICY.replace("  namespace", "namespace"),
    "namespace under labels": POLICY.replace("  namespace", "  labels:\n    namespace"),
    "namespce": POLICY.replace("namespace:", "namespce:"),
    "namespace empty": POLICY.replace(" shop", ""),
    "namespace is a list": POLICY.replace("shop", "[shop]"),
    "namespace with a capital": POLICY.replace("shop", "Shop"),
    "namespace with a full stop": POLICY.replace("shop", "shop."),
    "JSON cut in the first item": '{"apiVersion": "v1", "kind": "List", "items": [{"apiV',
    "namespace twice": POLICY.replace("spec:", "  namespace: lab\nspec:"),
    "no separator": POLICY + "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n",
    "in a bare list": json.dumps([yaml.safe_load(POLICY)]),
    "itmes": json.dumps({"apiVersion": "v1", "kind": "List", "itmes": [yaml.safe_load(POLICY)]}),
    "an API server's error": '{"apiVersion": "v1", "kind": "Status", "status": "Failure", "code": 403}',
}
