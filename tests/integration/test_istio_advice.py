"""What peerd says to change in Istio is applied as printed, with the real helm and Istio's own charts."""

import json
import os
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler

import pytest

from peerd.derive.names.takeover_rules import TAKEOVER_RULES
from peerd.operate.join.scope_rules import rules_in
from tests.support.fakes.running_istio import SYSTEM, root_pem, self_signed, tree_of
from tests.support.helm import CHARTS, helm
from tests.support.helm.build import built
from tests.support.rigs.bare_istiod.istiod import needs_istiod
from tests.support.rigs.newcomer import printed_values
from tests.support.rigs.operated import paste, peerd, write_kubeconfig

pytestmark = needs_istiod

INSTALLED, LATEST = "1.31.6", "1.32.2"
FLAGS = (
    f"--namespace {SYSTEM} --version {INSTALLED} --set profile=ambient,global.tag={INSTALLED},tag={INSTALLED}"
)
JOIN = "join", "--context=east", "--image=peerd:1", "--set-istiod-flags", "--dry-run"


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """The address of a Helm repository that has Istio's charts under two versions."""
    folder = tmp_path_factory.mktemp("charts")
    names = "base", "istio-cni", "ztunnel", "istio-control/istio-discovery"
    charts = [f"{os.environ['PEERD_TEST_ISTIO']}/manifests/charts/{name}" for name in names]
    for version in (INSTALLED, LATEST):
        helm("package", *charts, f"--version={version}", f"--destination={folder}")
    helm("repo", "index", str(folder))
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=folder)) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
async def istio(new_api_server, repository, tmp_path, monkeypatch):
    """The client and the kubeconfig of a cluster with Istio's releases. Two have unusual names."""
    monkeypatch.setenv("PATH", str(built()), prepend=os.pathsep)
    monkeypatch.setenv("HOME", str(tmp_path))
    server = new_api_server()
    config = write_kubeconfig(tmp_path / "config", {"east": server})
    roots = tree_of("v1", "ConfigMap", "istio-ca-root-cert") | {
        "data": {"root-cert.pem": root_pem("east").decode()}
    }
    for tree in (tree_of("v1", "Namespace", SYSTEM, ""), self_signed("east"), roots):
        server.admin.apply(tree)
    await paste(
        f"""helm repo add istio {repository}
        helm template istio/base --show-only templates/crds.yaml |
            kubectl apply --server-side --force-conflicts -f -
        helm install istiod istio/istiod {FLAGS} \
            --set global.configValidation=false,global.operatorManageWebhooks=true
        helm install agents istio/cni {FLAGS} --set ambient.dnsCapture=false
        helm install tunnels istio/ztunnel {FLAGS}""",
        config,
    )
    return server.admin, config


async def test_istiod_keeps_its_own_rule_through_all_printed_values(istio, tmp_path):
    admin, config = istio

    async def upgrade(*values):
        (tmp_path / "values").write_text("".join(values))
        await paste(f"helm upgrade istiod istio/istiod {FLAGS} --reuse-values --values values", config)
        return rules_in(admin.get(tree_of("v1", "ConfigMap", "istio"))["data"]["mesh"])

    async def advice(*words, code=0):
        return printed_values((await peerd(*words, config=config, code=code)).output)

    (usual,) = await upgrade()
    assert "serviceScopeConfigs" not in "".join(await advice(*JOIN)), "nobody uses a takeover yet"
    await paste("kubectl label namespace default solo.io/service-takeover=true", config)
    assert await upgrade(*await advice(*JOIN)) == (usual, *TAKEOVER_RULES)
    assert await advice(*JOIN) == []

    (own,) = await upgrade("meshConfig: {serviceScopeConfigs: [{servicesSelector: {matchLabels: {a: b}}}]}")
    precheck = "check", "--precheck", "--only=join", "--context=east"
    (refusal,) = await findings(config, *precheck[1:], having="manifest")
    assert (await upgrade(refusal))[:-1] == (own,)
    await peerd(*precheck, config=config)


async def findings(config, *words, having):
    report = json.loads((await peerd("check", *words, "-o", "json", config=config, code=None)).stdout)
    return [each[having] for part in report["categories"] for each in part["checks"] if having in each]


async def test_the_helm_commands_of_check_change_one_value_and_no_version(istio):
    admin, config = istio
    await paste(
        f"""helm install peerd {CHARTS}/peerd --namespace {SYSTEM} --set mode=addon,clusterId=east
        kubectl label namespace {SYSTEM} topology.istio.io/network=east-net""",
        config,
    )
    fixes = await findings(config, "--only=dns,network", having="fix")
    assert len(fixes) == 2
    for fix in fixes:
        await paste(fix, config)
    assert await findings(config, "--only=dns,network", having="fix") == []
    agents, tunnels = admin.items("apps/v1", "DaemonSet", SYSTEM)
    assert all(each["metadata"]["labels"]["helm.sh/chart"].endswith(INSTALLED) for each in (agents, tunnels))
    assert "restartedAt" in str(agents["spec"]["template"]["metadata"])
