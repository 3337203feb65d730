"""`check` reports a policy or a waypoint that only one cluster has, until that is mended."""

import json
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from tests.real import sample
from tests.real.clusters import GATEWAYS, NAMESPACE, SYSTEM, at_once, until
from tests.real.pods import named

SERVICE = f"{NAMESPACE}/{sample.SHARED}"


def _policy(name, *principals):
    rules = [{"from": [{"source": {"principals": list(principals)}}]}]
    spec = {"selector": {"matchLabels": {"app": "server"}}, "rules": rules}
    return named("security.istio.io/v1", "AuthorizationPolicy", name) | {"spec": spec}


def _findings(*clusters):
    """Return what the check says about the tests' namespace."""
    contexts = ",".join(each.context for each in clusters)
    command = [Path(sys.executable).with_name("peerd"), "multicluster", "check", "--only=differences"]
    options = [f"--contexts={contexts}", f"--system-namespace={SYSTEM}", "--output=json"]
    report = json.loads(subprocess.check_output([*command, *options], timeout=120))
    checks = [each for category in report["categories"] for each in category["checks"]]
    assert checks
    assert not [each for each in checks if each["result"] == "skipped"], checks
    return [each for each in checks if f"{NAMESPACE}/" in json.dumps(each)]


def _reported(text, *clusters):
    def look():
        return [each for each in _findings(*clusters) if text in each.get("error", "")]

    (finding,) = until(look, text, seconds=60)
    print(f"\n{finding['error']}\nfix: {finding['fix']}")
    assert (finding["result"], finding["object"]) == ("warning", f"Service/{SERVICE}")
    return finding


def _difference(finding):
    """Run the command that the finding ends with."""
    command = finding["fix"].rpartition("To see the difference: ")[2]
    done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, timeout=60, check=False)
    print(done.stdout)
    assert (done.returncode, done.stderr) == (1, "")
    return done.stdout


@contextmanager
def _waypoint(cluster):
    listener = {"name": "mesh", "port": 15008, "protocol": "HBONE"}
    spec = {"gatewayClassName": "no-controller", "listeners": [listener]}
    status = {"addresses": [{"type": "Hostname", "value": f"only-here.{NAMESPACE}.svc.cluster.local"}]}
    gateway = f"{GATEWAYS}/only-here"
    cluster.apply(named("gateway.networking.k8s.io/v1", "Gateway", "only-here") | {"spec": spec})
    try:
        patch = f"--patch={json.dumps({'status': status})}"
        cluster.kubectl("patch", gateway, "--subresource=status", "--type=merge", patch)
        cluster.kubectl("label", "service", sample.SHARED, "istio.io/use-waypoint=only-here")
        yield
    finally:
        cluster.kubectl("label", "service", sample.SHARED, "istio.io/use-waypoint-")
        cluster.kubectl("delete", gateway)


def test_differences_are_reported_until_they_are_mended(mesh):
    east, west, north = mesh
    callers = [f"{domain}/ns/{NAMESPACE}/sa/client" for domain in at_once(lambda c: c.trust_domain(), mesh)]

    def all_equal(*asked):
        until(lambda: not _findings(*asked), "all three clusters are compared, and equal", seconds=60)

    try:
        for cluster in (east, west):
            cluster.apply(_policy("callers", *callers))
        north.apply(_policy("callers", *reversed(callers)))
        all_equal(*mesh)

        north.apply(_policy("callers", *callers, "*/sa/intruder"))
        others = ", ".join(sorted((east.id, west.id)))
        text = f"{SERVICE} has other authorization policies in {north.id} than in {others}"
        _reported(text, east)
        finding = _reported(text, east, north)
        assert f"{north.id} has AuthorizationPolicy/{NAMESPACE}/callers" in finding["error"]
        assert "intruder" in _difference(finding)
        north.apply(_policy("callers", *callers))
        all_equal(east)

        with _waypoint(north):
            finding = _reported(f"{SERVICE} has a waypoint in {north.id}, but none in {others}", east, north)
            assert "only-here" in _difference(finding)
        all_equal(east)
    finally:
        at_once(lambda c: c.kubectl("delete", "authorizationpolicy", "callers", "--ignore-not-found"), mesh)
