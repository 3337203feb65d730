"""Situations and commands for the tests of `join` and `leave`."""

import itertools
import re

import pytest

from tests.support.fakes.running_istio import REMOTE, ca_files, recorded, secret, self_signed

JOIN = "join --contexts east,west --image peerd:1"
LEAVE = "leave --contexts east,west"
GENERATE = "join --contexts east,west --image peerd:1 --generate --dir ."
FLUX, ARGO = (
    f"{GENERATE} --charts oci://registry.example.com/charts -o {tool}" for tool in ("flux", "argocd")
)


def apart(meshes, *names):
    """Meshes with the defaults of Istio's charts."""
    return [meshes.add(name, *recorded("default"), self_signed(name)) for name in names or ("east", "west")]


def join_as_before(meshes, line):
    """Join as release 0.12.0 did, whose values and gateways had no word about load balancers and names."""
    with pytest.MonkeyPatch.context() as earlier:
        earlier.setattr("peerd.operate.join.gateway_exposure.with_default", lambda _live, state: state)
        earlier.setattr("peerd.operate.join.choosing.choose", lambda _plan, _installed: None)
        earlier.setattr("tests.support.fakes.running_istio.is_private_by_default", lambda _service: False)
        return succeed(meshes, line)


def with_secrets(meshes, version="1.30.3"):
    return [
        meshes.add(
            name,
            *recorded("multicluster", {'"east': f'"{name}', ":1.30.3": f":{version}"}),
            secret("cacerts", ca_files("common")),
            secret("remote", {other: f"kubeconfig of {other}".encode()}, labels=REMOTE),
        )
        for name, other in itertools.permutations(("east", "west"))
    ]


def succeed(meshes, line):
    result = meshes.run(line)
    assert result.exit_code == 0, result.output
    return result.output


def refusal(meshes, line):
    result = meshes.run(line)
    assert (result.exit_code, meshes.writes) == (1, 0), result.output
    return result.stderr


def steps(output, context="east"):
    """Return the first words of a cluster's steps in the plan."""
    return re.findall(rf"^ *\d+\. (?:\w+, )*{context}(?:, \w+)*: (\w+ (?:the )?\w+)", output, re.MULTILINE)


def flags(cluster, name="istiod"):
    env = cluster.get("Deployment", name)["spec"]["template"]["spec"]["containers"][0]["env"]
    return {each["name"]: each.get("value") for each in env}


def helm_values(trees):
    """Return the values of each release in the objects of Flux or Argo CD."""
    of_flux = (tree["spec"] for tree in trees if tree["kind"] == "HelmRelease")
    of_argo = (tree["spec"]["source"]["helm"] for tree in trees if tree["kind"] == "Application")
    return {each["releaseName"]: each.get("values") or each["valuesObject"] for each in (*of_flux, *of_argo)}
