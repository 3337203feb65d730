"""A field that peerd does not know closes its Service. So peerd must know all that Istio's CRDs have.

`PEERD_CRDS` can name the CRDs of a newer Istio.
"""

import yaml

from peerd.derive.policy.conditions import FIELDS
from peerd.derive.policy.remote_calls import JWT_FIELDS


def fields_at(schema, *path):
    fields = schema.get("items", schema)["properties"]
    return fields_at(fields[path[0]], *path[1:]) if path else set(fields)


def test_peerd_knows_each_field_of_a_rule(api_binaries):
    texts = (path.read_text("utf-8") for path in api_binaries.crds.glob("*.yaml"))
    schemas = {
        crd["spec"]["names"]["kind"]: crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
        for text in texts
        if "security.istio.io" in text
        for crd in filter(None, yaml.load_all(text, yaml.CSafeLoader))
    }
    assert fields_at(schemas["RequestAuthentication"], "spec", "jwtRules") <= JWT_FIELDS
    known = {field.encode_name for fields in FIELDS.values() for field in fields.values()}
    for part in (("from", "source"), ("to", "operation")):
        assert fields_at(schemas["AuthorizationPolicy"], "spec", "rules", *part) <= known
