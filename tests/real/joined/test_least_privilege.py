"""The chart's admission policies hinder none of peerd's work, and what they refuse shows in the status."""

import json

import pytest

from tests.real.clusters import SYSTEM, conditions, until
from tests.real.operators import LAST, LAST_IMAGE, NEW_IMAGE
from tests.real.with_istiod.shop import GATEWAY_API

AS_PEERD = "--dry-run=server", f"--as=system:serviceaccount:{SYSTEM}:peerd"
GATEWAY, EXPOSED = "istio-eastwest", "istio-eastwest"
GATEWAYS = f"gateways.{GATEWAY_API}"


def pod(**spec):
    return f"--patch={json.dumps({'spec': {'template': {'spec': spec}}})}"


def test_the_token_reaches_neither_istiod_nor_its_key(team):
    volumes = [{"name": "key", "secret": {"secretName": "istio-ca-secret"}}]
    for policy, *words in (
        ("own-objects", "patch", "deployment", "istiod", "--patch", '{"spec": {"paused": true}}'),
        ("own-objects", "delete", "service", "istiod"),
        ("gateway-pods", "patch", "deployment", GATEWAY, pod(volumes=volumes)),
        (
            "gateway-accounts",
            "patch",
            "deployment",
            GATEWAY,
            pod(serviceAccountName="istio-reader-service-account"),
        ),
    ):
        with pytest.raises(AssertionError, match=policy):
            team.east.kubectl(*words, *AS_PEERD, namespace=SYSTEM)


def test_expose_runs_a_second_gateway_and_its_status_tells_of_a_refusal(team):
    north = team.clusters[-1]
    assert not north.get(GATEWAYS, GATEWAY, EXPOSED)
    made = (
        [f"{GATEWAYS}/{GATEWAY}", f"configmap/{GATEWAY}-parameters"]
        + [f"{kind}/peerd-exposed-gateways" for kind in ("role", "rolebinding")]
        if north.get("namespace", EXPOSED)
        else [f"namespace/{EXPOSED}"]
    )

    def accepted():
        return conditions(north.get(GATEWAYS, GATEWAY, EXPOSED))["Accepted"]

    try:
        team.run(f"peerd multicluster expose --context north --namespace {EXPOSED} --yes")
        north.settle(north.get("deployment", GATEWAY, EXPOSED))
        patch = json.dumps({"spec": {"infrastructure": {"labels": {"app": "istiod"}}}})
        north.kubectl("patch", GATEWAYS, GATEWAY, "--type=merge", f"--patch={patch}", namespace=EXPOSED)
        until(lambda: "not the labels of istiod" in accepted()["message"], "the refusal is in the status", 60)
        print(accepted()["message"])
    finally:
        north.kubectl("delete", *made, "--ignore-not-found", namespace=EXPOSED)


@pytest.mark.skipif(not LAST_IMAGE, reason=f"needs LAST_IMAGE, the image of commit {LAST}")
def test_the_gateway_follows_to_the_last_image_and_back(team):
    for image in (LAST_IMAGE, NEW_IMAGE):
        team.run(f"peerd join --contexts north --image {image} --no-link-joined --downgrade <<< y")
        team.clusters[-1].settle_on(image)
