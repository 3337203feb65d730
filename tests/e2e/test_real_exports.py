"""What `export-to` protects and what not, with the real ztunnel and Envoy: `make test-ztunnel`."""

import asyncio
import time
from functools import partial
from pathlib import Path

from peerd.identity.ca_bundle import load_bundle
from peerd.model.keys import EXPORT_TO, IMPORTERS, LINKED_FROM
from peerd.transport.tls import public_key_sha256
from tests.e2e.installing import ADDRESSES, clusters, install_with_helm
from tests.e2e.ztunnels import ZTUNNEL, pytestmark
from tests.support.builders import identities, kube_objects
from tests.support.builders.kube_objects import GLOBAL, kube_object
from tests.support.fakes import hand_made
from tests.support.rigs.installed.ambient import Ambient
from tests.support.waiting import eventually_equal

__all__ = ["clusters", "pytestmark"]

PAY, WEB, METRICS = (f"{name}.shop.mesh.internal:80" for name in ("pay", "web", "metrics"))


async def test_an_inner_tunnel_reaches_only_the_pod_that_the_gateway_chose(two_api_servers, clusters):
    """West exports `pay` to east alone, and `web` to everybody. North has a CA under the same root."""
    installed = await install_with_helm(two_api_servers, clusters)
    (east, in_east), (west, there) = installed["east"], installed["west"]
    in_east.run("peerd certs cluster north --root certs --dir certs")
    cas = {name: load_bundle(in_east.directory / "certs" / name, time.time()) for name in ("east", "north")}
    meshes = in_the_east, in_the_west = [
        Ambient(Path(ZTUNNEL), installed[name][0], name) for name in ADDRESSES
    ]

    def call(ca, outer, inner=""):
        """Call twice, because the gateway's two replicas take turns."""
        shown = identities.material(cas[ca], "spiffe://cluster.local/ns/web/sa/front")
        calls = (hand_made.connect((ADDRESSES["west"], 15008), shown, outer, inner) for _ in range(2))
        return " or ".join({str(east.network.node.do(each)) for each in calls})

    def problem():
        conditions = west.api.admin.get(kube_object("Service", "pay", "shop"))["status"].get("conditions", ())
        return "".join(each["message"] for each in conditions if each["type"] == "peering.peerd.io/Problem")

    async def until(look, expected):
        await asyncio.to_thread(eventually_equal, look, expected, in_the_west.words)

    try:
        pay = in_the_west.serve("pay", **GLOBAL)
        in_the_west.serve("web", **GLOBAL)
        address = west.api.admin.get(kube_object("Pod", pay.name, "shop"))["status"]["podIP"]
        from_east = partial(in_the_east.pod("web", "front").get, f"http://{PAY}/")
        await until(from_east, "pay in west")
        assert call("north", PAY) == "503"
        north = f"north={public_key_sha256(cas['north'].certificate)}"
        there.run(f"kubectl annotate namespace istio-system {LINKED_FROM}={north}")
        await until(partial(call, "north", PAY, PAY), "pay in west")

        pin = f"peering.peerd.io/issuer-sha256={public_key_sha256(cas['east'].certificate)}"
        link = "gateways.gateway.networking.k8s.io istio-remote-peer-east -n istio-system"
        there.run(f"kubectl annotate --overwrite {link} {pin}")
        there.run(f"kubectl annotate service pay -n shop {EXPORT_TO}=east")
        await until(partial(call, "north", PAY), "503")
        await until(from_east, "pay in west")
        assert call("north", "pay.shop.svc.cluster.local:80") == "503"
        await until(partial(call, "east", PAY, PAY), "pay in west")

        # Inside a tunnel to `web`, the name of `pay` leads to web's Pod, and its address is refused.
        assert call("north", WEB, PAY) == "web in west"
        assert call("north", WEB, f"{address}:8080") == "400"
        await until(problem, "")

        # A wider export of the same Pod is a way round, although it has another port. The Service says so.
        ports = [{"name": "metrics", "port": 80, "targetPort": 9090}]
        wider = kube_objects.service("metrics", GLOBAL, ports=ports, clusterIP="", selector={"app": "pay"})
        west.api.admin.create(wider)
        await until(partial(call, "north", METRICS, PAY), "pay in west")
        assert call("north", METRICS, f"{address}:8080") == "pay in west"
        await until(lambda: "is not enforced: more clusters get shop/metrics" in problem(), True)

        there.run(f"kubectl annotate service metrics -n shop {EXPORT_TO}=east")
        await until(partial(call, "north", METRICS, PAY), "503")
        await until(problem, "")

        there.run(f"kubectl annotate namespace istio-system {IMPORTERS}=east")
        await until(partial(call, "north", WEB), "503")
        assert (from_east(), call("east", WEB, WEB)) == ("pay in west", "web in west")
    finally:
        for mesh in meshes:
            mesh.close()
