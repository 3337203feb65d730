"""Three clusters with three trust domains call each other, and policies tell them apart."""

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest

from peerd.model.istio_faults import version_of_image
from peerd.model.keys import DOMAIN_LABEL
from peerd.model.versions import dotted
from peerd.status.conditions import DATA_PLANE
from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import NAMESPACE, SYSTEM, at_once, conditions, until
from tests.real.pods import named, pod_spec
from tests.support.rigs.documented import commands

_IMAGES = "get", "pods", "--selector=app=ztunnel", "--output=jsonpath={.items[*].spec.containers[*].image}"
_GET = """
import sys, urllib.request
try:
    print(urllib.request.urlopen(f"http://{sys.argv[1]}/", timeout=5).read().decode())
except OSError as error:
    print(repr(error))
"""


@pytest.fixture(scope="module")
def domains(mesh):
    """The trust domain of each cluster."""
    names = dict(zip(mesh, at_once(lambda cluster: cluster.trust_domain(), mesh), strict=True))
    if len(set(names.values())) < len(mesh):
        pytest.skip(f"needs a trust domain for each cluster, but they have {names}")
    return names


def _client(cluster, role):
    """A Pod of the account `client`, which calls and also answers as the Service `in-<role>`."""
    cluster.kubectl("delete", "pod", "client", "--ignore-not-found", "--now")  # that of an earlier scenario
    app, ports = {"app": "client"}, [{"name": "http", "port": 80, "targetPort": 8080}]
    return cluster.applied(
        named("v1", "ServiceAccount", "client"),
        named("v1", "Pod", "client", app)
        | {"spec": pod_spec("server", cluster.context) | {"serviceAccountName": "client"}},
        named("v1", "Service", f"in-{role}", {"solo.io/service-scope": "global"})
        | {"spec": {"selector": app, "ports": ports}},
    )


def _get(caller, role):
    return caller.kubectl("exec", "client", "--", "python3", "-c", _GET, sample.host(f"in-{role}")).strip()


def test_all_clusters_call_each_other_and_a_policy_tells_them_apart(mesh, domains):
    east, west, north = mesh
    source = {"principals": [f"{domains[east]}/ns/{NAMESPACE}/sa/client"]}
    spec = {"selector": {"matchLabels": {"app": "client"}}, "rules": [{"from": [{"source": source}]}]}

    def call_the_others(caller):
        caller.kubectl("wait", "pod", "client", "--for=condition=Ready", "--timeout=3m")
        for role, callee in mesh._asdict().items():
            if callee is not caller:
                until(
                    lambda r=role, c=callee: _get(caller, r) == c.context, f"{caller} calls {callee}", pause=2
                )

    with _client(east, "east"), _client(west, "west"), _client(north, "north"):
        at_once(call_the_others, mesh)
        with west.applied(named("security.istio.io/v1", "AuthorizationPolicy", "only-east") | {"spec": spec}):
            until(lambda: _get(north, "west") != west.context, "west refuses the account of north", pause=2)
            answers = {caller: [_get(caller, "west") for _ in range(3)] for caller in (east, north)}
    print(f"\n{answers}")
    assert answers[east] == [west.context] * 3
    assert west.context not in answers[north]
    ztunnel = west.ztunnel()["metadata"]
    log = west.kubectl("logs", f"daemonset/{ztunnel['name']}", "--since=2m", namespace=ztunnel["namespace"])
    identity = f'src.identity="spiffe://{domains[north]}/ns/{NAMESPACE}/sa/client"'
    assert any(identity in line and "policy rejection" in line for line in log.splitlines())


def test_a_ztunnel_that_refuses_placeholders_keeps_local_calls_and_the_link_says_so(mesh, domains):
    """West's ztunnel is upgraded without `peerd install`, and goes back."""
    east, west, _ = mesh
    ztunnel = west.ztunnel()
    image, place = ztunnel["spec"]["template"]["spec"]["containers"][0]["image"], ztunnel["metadata"]

    def roll(*words):
        west.kubectl(*words, namespace=place["namespace"])
        west.settle(west.ztunnel())

    def reasons():
        return _reason(east, west), _reason(west, east)

    at_rest, daemons = reasons(), f"daemonset/{place['name']}"
    with _client(east, "east"), _client(west, "west"):
        at_once(lambda to: to.kubectl("wait", "pod", "client", "--for=condition=Ready"), [east, west])
        until(lambda: _get(east, "west") == west.context, "east calls west", pause=2)
        try:
            roll("set", "image", daemons, f"*={image.replace(dotted(version_of_image(image)), '1.31.6')}")
            until(lambda: _get(west, "west") == west.context, "west calls itself", pause=2)
            until(lambda: not set(reasons()) & set(at_rest), "both links report the refusal")
            for link in (east.link_to(west), west.link_to(east)):
                assert "cross trust domains" in conditions(link)[DATA_PLANE]["message"]
            with calling(east, sample.SHARED, [mesh.north]) as caller:
                time.sleep(10)
            assert not caller.lost()
        finally:
            roll("set", "image", daemons, f"*={image}")
            until(lambda: "1.31.6" not in west.kubectl(*_IMAGES, namespace=place["namespace"]), "it has gone")
            roll("rollout", "restart", daemons)
        until(lambda: reasons() == at_rest, "both links work again")
        until(lambda: _get(east, "west") == west.context, "east calls west again", pause=2)


def _entries(cluster, domain):
    listed = cluster.items("configmap", "--selector", DOMAIN_LABEL, namespace=SYSTEM)
    return {each["metadata"]["name"]: each for each in listed if each["data"]["trustDomain"] == domain}


def _put_back(cluster, domain, entries):
    """Make the entries for *domain* exactly *entries*, without a moment in which there is none."""
    present = _entries(cluster, domain)
    for name in entries.keys() - present.keys():
        metadata = {k: v for k, v in entries[name]["metadata"].items() if k not in {"resourceVersion", "uid"}}
        text = json.dumps(entries[name] | {"metadata": metadata})
        cluster.kubectl("create", "--filename=-", namespace=SYSTEM, text=text)
    for name in present.keys() - entries.keys():
        cluster.kubectl("delete", "configmap", name, namespace=SYSTEM)


def _reason(cluster, other):
    return conditions(cluster.link_to(other))[DATA_PLANE]["reason"]


def test_a_trust_domain_is_added_under_traffic(mesh, domains):
    """East first forgets north's trust domain. The caller's account is new, so its certificate lacks it."""
    east, west, north = mesh
    entries = _entries(east, domains[north])
    (text,) = commands("docs/optional/trust-domains.md", "Add a trust domain later")
    ours = {
        "peerd": str(Path(sys.prefix, "bin/peerd")),
        "east,west": f"{east},{north}",
        "east": east.context,
        "istio-system": east.ztunnel()["metadata"]["namespace"],
    }
    link, restart = ([ours.get(word, word) for word in line.split()] for line in text.splitlines())
    restarted = False
    try:
        _put_back(east, domains[north], {})
        until(lambda: _reason(east, north) != "Reached", "east no longer calls north")
        with (
            east.applied(named("v1", "ServiceAccount", "early")),
            calling(east, sample.SHARED, [west], serviceAccountName="early") as caller,
        ):
            words = subprocess.check_output([*link, "--wait=4m"], text=True)
            _put_back(east, domains[north], entries)
            routed = conditions(east.get("service", sample.SHARED))["peering.peerd.io/Routed"]["message"]
            began, restarted = time.monotonic(), True
            subprocess.run(restart, check=True)
            east.settle(east.ztunnel())
            until(lambda: caller.calls().answered_by(north), "north answers")
            time.sleep(3)
    finally:
        _put_back(east, domains[north], entries)
        if not restarted:
            east.roll_out(east.ztunnel())
        until(lambda: _reason(east, north) == _reason(north, east) == "Reached", "the links work again")

    calls = caller.calls()
    print(f"\n{words}{routed}\n{calls}")
    print(f"north answered {calls.answered_by(north)[0].began - began:.0f} s after the restart began")
    assert "calls work from" in words
    assert "rollout restart" in words
    assert "has a new trust domain or root" in routed
    assert not calls.between(0, began).answered_by(north)
    assert not caller.lost()
