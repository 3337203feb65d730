"""What the chart lets peerd's account do in mode addon, on a real API server."""

from contextlib import closing

from tests.support.apiserver import ApiFailure
from tests.support.builders.kube_objects import SYSTEM, kube_object, namespace, remote_gateway, service
from tests.support.rigs.mirroring import SECRET, grant
from tests.support.waiting import eventually_equal

WEB, OLD_DETOUR, ISTIOD = service("web"), service("autogen-web"), service("istiod", namespace=SYSTEM)
LINK = remote_gateway("west", "west-net", "192.0.2.1")
DETOUR = kube_object(
    "Gateway", "autogen-web", "shop", spec=LINK["spec"] | {"gatewayClassName": "peerd-detour"}
)
CA = kube_object("Secret", "cacerts", SYSTEM)
CONDITION = {
    "type": "A",
    "status": "True",
    "reason": "A",
    "message": "",
    "lastTransitionTime": "2030-01-01T00:00:00Z",
}


def web_with(**fields):
    return kube_object("Service", "web", "shop", **fields)


ATTEMPTS = {
    "write its Secret": ("PATCH", SECRET, ""),
    "write a detour": ("PATCH", DETOUR, ""),
    "delete an old detour": ("DELETE", OLD_DETOUR, ""),
    "write a condition": ("PATCH", web_with(status={"conditions": [CONDITION]}), "status"),
    "write a link": ("PATCH", LINK, ""),
    "delete istiod": ("DELETE", ISTIOD, ""),
    "delete a Service": ("DELETE", WEB, ""),
    "write a Service": ("PATCH", OLD_DETOUR, ""),
    "write another class": ("PATCH", DETOUR | {"spec": LINK["spec"]}, ""),
    "label a Service": ("PATCH", web_with(labels={"istio.io/use-waypoint": "none"}), "status"),
    "read the CA": ("GET", CA, ""),
    "write the CA": ("PATCH", CA, ""),
    "get the token of istiod": (
        "PATCH",
        kube_object(
            "Secret",
            "peerd-mirrors",
            SYSTEM,
            annotations={"kubernetes.io/service-account.name": "istiod"},
            type="kubernetes.io/service-account-token",
        ),
        "",
    ),
}
ALWAYS = {"write its Secret", "write a detour", "delete an old detour", "write a condition"}


def test_the_account_can_do_only_what_the_chosen_features_need(new_api_server):
    api_server = new_api_server(with_policies=True)
    account = kube_object("ServiceAccount", "peerd", SYSTEM)
    for tree in (namespace(SYSTEM), namespace("shop"), account, WEB, OLD_DETOUR, ISTIOD, CA):
        api_server.admin.apply(tree)

    def succeeds(method, tree, subresource):
        path = (
            f"{api_server.admin.path(tree, subresource=subresource)}?dryRun=All&fieldManager=peerd&force=true"
        )
        try:
            peerd.request(
                method, path, tree if method == "PATCH" else None, content_type="application/apply-patch+yaml"
            )
        except ApiFailure as failure:
            if failure.status != 403:
                raise
            return False
        return True

    def possible():
        return {what for what, how in ATTEMPTS.items() if succeeds(*how)}

    with closing(api_server.client(api_server.token(SYSTEM, "peerd"))) as peerd:
        grant(api_server, gateways={"create": False})
        eventually_equal(possible, ALWAYS)
        grant(api_server, settings={"linking": "manual"})
        eventually_equal(possible, ALWAYS | {"write a link", "delete istiod"})
