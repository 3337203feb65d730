"""The cluster in mode addon for which releases wrote their `generated.json`. Do not change its objects."""

from peerd.model.changes import IstiodChange
from peerd.model.generated import IstiodFlags
from peerd.model.mode import RunMode
from tests.support.builders.attached import attached, labelled, waypoint
from tests.support.rigs.clusters import namespace, pod, put, service
from tests.support.rigs.routing import Mesh

_GLOBAL = {"istio.io/global": "true"}
_HTTP = {"name": "http", "port": 80, "targetPort": 8080}


def addon_mesh(network):
    """East has `reviews` without Pods and `cart` with one, and lacks `ratings`. West and north serve all."""

    def of_peer(cluster):
        apps = ("reviews", "reviews", "cart", "ratings")
        return [
            *(service(app, _GLOBAL, ports=[_HTTP]) for app in apps[1:]),
            *(
                pod(f"{app}-{number}", app, f"10.{len(cluster)}.0.{number}", account=f"{app}-{number}")
                for number, app in enumerate(apps, 1)
            ),
        ]

    east = [
        namespace("shop", {"istio.io/dataplane-mode": "ambient"}),
        IstiodChange(IstiodFlags(safe=True)),
        *(service(app, _GLOBAL, ports=[_HTTP]) for app in ("reviews", "cart")),
        pod("cart-0", "cart", "10.1.0.1"),
    ]
    return Mesh(east, flat=network == "flat", objects=of_peer, mode=RunMode.ADDON)


def with_databases():
    """Return east with two global names on TCP ports: a Service, and a database outside the mesh."""
    port = {"name": "tcp", "number": 5432, "protocol": "TCP"}
    orders = attached("ServiceEntry", "orders", hosts=["db1.example.com"], resolution="DNS", ports=[port])
    orders = labelled(orders, {"solo.io/service-scope": "global", "istio.io/use-waypoint": "wp"})
    east = addon_mesh("gateways").east
    east.apply(put(tree["kind"], tree) for tree in (*waypoint(), orders))
    east.apply(
        [
            service("cache", _GLOBAL, ports=[{"name": "tcp", "port": 6379}]),
            pod("cache-0", "cache", "10.1.0.3"),
        ]
    )
    return east
