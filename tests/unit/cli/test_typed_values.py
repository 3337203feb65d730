"""Commands take names and values as people type them for kubectl and istioctl."""

import contextlib
from unittest.mock import AsyncMock, Mock

import click
import pytest
from click.testing import CliRunner

from peerd.cli import explain
from peerd.cli.config import resolve
from peerd.cli.main import main
from peerd.kube.client import KubeClient
from peerd.operate.proxy_status import Client, named
from tests.support.builders.kube_objects import deployment, namespace, pod, service
from tests.support.fakes.fake_objects import FakeObjects


@pytest.fixture
def cluster():
    api, canary = FakeObjects(), pod("canary-1", "web", "")
    canary["metadata"]["ownerReferences"] = [{"kind": "ReplicaSet", "name": "web-canary-5d9"}]
    pods = [canary, pod("web-0", "web", "", ready=False), pod("web-1", "web", "")]
    others = [deployment("web", {}, namespace="shop"), namespace("bank"), pod("a", "a", "", namespace="jobs")]
    for tree in (*pods, *others, *map(service, ("shop", "bank", "reviews"))):
        api.put(f"{tree['kind'].lower()}s", tree)
    return Mock(client=KubeClient(api), context="east")


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ("svc/reviews:80 --from deploy/web -n ns/shop", "reviews:80 from shop/web-1"),
        ("shop/reviews --from deployment.apps/web.shop", "reviews.shop.svc:0 from shop/web-1"),
        ("bank/api --from web-0.shop", "api.bank.svc:0 from shop/web-0"),
        ("Service/bank/api --from pods/web-0", "api.bank.svc:0 from shop/web-0"),
        ("bank/api.bank.mesh.internal --from jobs/a", "api.bank.mesh.internal:0 from jobs/a"),
        ("reviews/health --from Pod/shop/web-0", "reviews:0 from shop/web-0"),
        ("http://shop/reviews --from web-0", "shop:80 from shop/web-0"),
        ("deploy/web --from web-0", "is not a Service; write svc/NAME"),
        ("shop/reviews:http --from web-0", "is not a Service"),
        ("reviews --from web", "did you mean web-0, web-1?"),
        ("reviews --from sts/db", "no Pod of a StatefulSet db in namespace shop"),
    ],
)
def test_explain_follows_the_call_that_is_meant(cluster, monkeypatch, words, meant):
    def show(call, *_, **__):
        raise click.UsageError(f"{call.host}:{call.port} from {call.namespace}/{call.pod}")

    monkeypatch.setattr("peerd.cli.contexts.open_clusters", lambda *_: contextlib.nullcontext([cluster]))
    monkeypatch.setattr(explain, "default_namespace", lambda *_: "shop")
    monkeypatch.setattr(explain, "explain_call", AsyncMock(side_effect=show))
    assert f" {meant}" in CliRunner().invoke(main, f"explain {words}").output


@pytest.mark.parametrize("name", ["web-1.shop", "shop/web-1", "pod/web-1.shop", "deploy/web"])
async def test_proxy_status_shows_the_client_that_is_meant(cluster, name):
    clients = [Client(each, "east") for each in ("web-1.shop", "web-1.bank", "canary-1.shop")]
    assert await named(name, clients, [cluster]) == clients[:1]


@pytest.mark.parametrize(
    ("command", "typed", "meant"),
    [
        ("multicluster expose", "--service-type NodePort -n a", "--service-type nodeport --namespace a"),
        ("multicluster link", "--wait 1m30s --dir=~/a", "--wait 90 --dir /home/me/a"),
        ("multicluster drain", "west --weight 50%", "west --weight 50"),
        ("machine add", "a/b --address 10.0.0.1 --ports 80/TCP", "a/b --address 10.0.0.1 --ports 80"),
        ("certs cluster", "east,west --root=~ --dir a", "east west --root /home/me --dir a"),
    ],
)
def test_options_are_read_as_people_type_them(monkeypatch, command, typed, meant):
    monkeypatch.setenv("HOME", "/home/me")
    found = main
    for word in command.split():
        found = found.get_command(None, word)
    assert found.make_context("", typed.split()).params == found.make_context("", meant.split()).params


def test_settings_are_read_as_people_type_them(monkeypatch, base, tmp_path):
    monkeypatch.setenv("HOME", "/home/me")
    file = tmp_path / "values.yaml"
    file.write_text(
        "settings: {ca-dir: ~/a, linking: Manual, gateway-namespaces: a b, heartbeat-seconds: 5s}"
    )
    meant = {"ca_dir": "/home/me/a", "gateway_namespaces": "a,b", "heartbeat_seconds": "5"}
    assert resolve(base, {}, file) == resolve(base | meant, {}, None)
