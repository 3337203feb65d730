"""Recorded cases: the objects that were given to a real istiod, and istiod's answers."""

import json
from pathlib import Path

from google.protobuf import json_format

from peerd.api.istio import security_pb2, workload_pb2
from peerd.model.changes import ObjectChange
from peerd.model.mesh import Settings
from peerd.modes import new_world
from peerd.sources.manifests import parse
from peerd.xds.core.address import address_payload
from peerd.xds.core.authorization import policy_payload

DERIVE = Path(__file__).parents[2] / "conformance" / "golden" / "derive"


def cases():
    return sorted(path.name for path in DERIVE.iterdir() if path.is_dir())


def changes(text):
    """Read the objects of a YAML file, as the directory source does (decision D7)."""
    manifest = parse("input.yaml", text, 0.0)
    return [ObjectChange(kind, key, obj) for (kind, key), obj in manifest.objects.items()]


def input_of(case):
    return changes((DERIVE / case / "input.yaml").read_bytes())


def expected_of(case):
    """Return what istiod sent: `addresses` and `policies` by resource name."""
    return json.loads((DERIVE / case / "expected.json").read_bytes())


def derive(case, settings=None):
    return derived(input_of(case), settings)


def derived(objects, settings=None):
    world = new_world(settings or Settings())
    world.apply(objects)
    assert world.work()
    return world.commit()


def address_json(record):
    """Return a record in the form of `expected.json`."""
    message = workload_pb2.Address.FromString(address_payload(record))
    return _json(message)


def policy_json(record):
    return _json(security_pb2.Authorization.FromString(policy_payload(record)))


def normalised(kind, tree):
    """Normalise recorded JSON with our protobuf types: drop default values, and use one form of base64."""
    return _json(json_format.ParseDict(tree, kind()))


def _json(message):
    return json_format.MessageToDict(message, preserving_proto_field_name=True)
