"""With the chart's rights, peerd follows Istio's Gateway from a Service to the Pods of its ingress."""

from tests.support.apiserver import crds
from tests.support.builders.attached import attached, labelled
from tests.support.builders.kube_objects import kube_object, pod
from tests.support.rigs.bare_istiod import create
from tests.support.rigs.mirroring import mirroring
from tests.support.waiting import until

GROUP = "networking.istio.io"


async def test_the_service_names_the_gateway_until_its_pods_have_the_label(two_api_servers, tmp_path):
    async with mirroring(two_api_servers, tmp_path) as rig:
        east, api = rig.east, rig.east.api
        crds.install(
            api.admin, crds.wanted(api.binaries.crds, {(GROUP, "Gateway"), (GROUP, "VirtualService")})
        )
        proxy = pod("edge", "edge", "10.2.9.1", ambient=False, ports={"http-envoy-prom": 15090})
        gateway = attached("Gateway", "public", selector={"app": "edge"}) | {"apiVersion": f"{GROUP}/v1"}
        rules = [{"route": [{"destination": {"host": "web"}}]}]
        create(api, proxy, gateway, attached("VirtualService", hosts=["*"], gateways=["public"], http=rules))
        await rig.start("east-0")

        def is_named():
            conditions = east.conditions(kube_object("Service", "web", "shop"))
            return "gateway shop/edge cannot call other networks" in str(conditions)

        await until(is_named, pause=0.2)
        create(api, labelled(proxy, {"gateway.istio.io/managed": "istio.io-gateway-controller"}))
        await until(lambda: not is_named(), pause=0.2)
