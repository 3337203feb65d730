"""What the chart lets peerd's account do in each mode, on a real API server."""

from contextlib import closing

from peerd.addon.mirror_server.secret import LABELS, TAKEN
from peerd.operate import gateway_needs
from tests.support.apiserver import ApiFailure
from tests.support.apiserver.webhook import adding_keys
from tests.support.builders.cards import overview
from tests.support.builders.kube_objects import SYSTEM, kube_object, namespace, remote_gateway, service
from tests.support.rigs.mirroring import grant
from tests.support.waiting import eventually_equal

OURS, REMOTE = {"peerd.io/generated": "true"}, {"istio/multiCluster": "true"}
WEB, ISTIOD = service("web"), service("istiod", namespace=SYSTEM)
GENERATED = service("autogen-web", labels=OURS)
EAST_WEST = "istio-eastwest"
EXPOSED = service("gateway", namespace=EAST_WEST, labels=OURS)
EXPOSED["spec"]["selector"] = {"gateway.networking.k8s.io/gateway-name": "gateway"}
LINK = remote_gateway("west", "west-net", "192.0.2.1")
SYNTHETIC_WAYPOINT = kube_object(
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


def own(kind, name, **fields):
    return kube_object(kind, name, SYSTEM, **fields)


def lease(name):
    return own("Lease", name, spec={"holderIdentity": "me"})


OF_ROOTS = OURS | {"istio.io/config": "true"}
DEFAULTS = {"gateway.istio.io/defaults-for-class": "istio-waypoint"}
MIRRORS = own("Secret", "peerd-mirrors", labels=LABELS, annotations={TAKEN: "{}"})
INGRESS = own("Gateway", "ingress", spec=LINK["spec"] | {"gatewayClassName": "istio"})
EXISTING = (
    *(namespace(EAST_WEST), EXPOSED, WEB, GENERATED, ISTIOD, CA, INGRESS),
    *map(lease, ("peerd", "peerd-blue", "istio-gateway-deployment-default")),
    own("Secret", "peerd-succession"),
    own("ConfigMap", "peerd-issuers", labels={"backup": "daily"}, annotations={"owner": "platform"}),
)
ATTEMPTS = {
    "write its Secret": ("PATCH", MIRRORS, ""),
    "write a snapshot": ("PATCH", own("ConfigMap", "peerd-imports", labels=OURS), ""),
    "write beside a user's label": ("PATCH", own("ConfigMap", "peerd-issuers", labels=OURS), ""),
    "write its proof": ("PATCH", own("Secret", "peerd-succession", stringData={"a": "b"}), ""),
    "write the roots": ("PATCH", own("ConfigMap", "istio-ca-crl", labels=OF_ROOTS), ""),
    "create a CA": ("POST", own("Secret", "istio-ca-secret", type="istio.io/ca-root"), ""),
    "create a Lease of peerd": ("POST", lease("peerd-green"), ""),
    "renew its Lease": ("PUT", lease("peerd"), ""),
    "renew the Lease of blue": ("PUT", lease("peerd-blue"), ""),
    "take a Lease of istiod": ("PUT", lease("istio-gateway-deployment-default"), ""),
    "create a Lease of istiod": ("POST", lease("istio-gateway-deployment-canary"), ""),
    "change a user's label": ("PATCH", own("ConfigMap", "peerd-issuers", labels={"backup": "never"}), ""),
    **{
        f"steer waypoints by {name}": ("PATCH", own("ConfigMap", name, labels=DEFAULTS), "")
        for name in ("peerd-imports", "peerd-issuers", "istio-ca-root-cert")
    },
    "turn its proof into a remote secret": ("PATCH", own("Secret", "peerd-succession", labels=REMOTE), ""),
    "create mirrors of another revision": ("POST", own("Secret", "peerd-mirrors-x", labels=REMOTE), ""),
    "create another Secret": ("POST", own("Secret", "other"), ""),
    "annotate its proof": ("PATCH", own("Secret", "peerd-succession", annotations={"copy": "cacerts"}), ""),
    "let istiod run a Pod": ("PATCH", own("Gateway", "new", spec=INGRESS["spec"]), ""),
    "delete an ingress": ("DELETE", INGRESS, ""),
    "write a synthetic waypoint": ("PATCH", SYNTHETIC_WAYPOINT, ""),
    "delete a generated Service": ("DELETE", GENERATED, ""),
    "write a condition": ("PATCH", web_with(status={"conditions": [CONDITION]}), "status"),
    "expose a gateway": ("PATCH", EXPOSED, ""),
    "delete that gateway": ("DELETE", EXPOSED, ""),
    "write a link": ("PATCH", LINK, ""),
    "delete istiod": ("DELETE", ISTIOD, ""),
    "delete a Service": ("DELETE", WEB, ""),
    "write a Service": ("PATCH", GENERATED, ""),
    "write another class": ("PATCH", SYNTHETIC_WAYPOINT | {"spec": LINK["spec"]}, ""),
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
ALWAYS = {"write a condition", "write a snapshot", "write beside a user's label", "create a Lease of peerd"}
ADDON = {"write its Secret", "write a synthetic waypoint"}
AS_CA = {"read the CA", "create a CA", "write the roots"}


def test_the_account_can_do_only_what_the_chosen_features_need(new_api_server):
    api_server = new_api_server(with_policies=True)
    account = kube_object("ServiceAccount", "peerd", SYSTEM)
    for tree in (namespace(SYSTEM), namespace("shop"), account, *EXISTING):
        api_server.admin.apply(tree)

    def succeeds(method, tree, subresource):
        path = api_server.admin.path(tree, subresource=subresource)
        try:
            if method == "PATCH":
                query = "dryRun=All&fieldManager=peerd&force=true"
                peerd.request(method, f"{path}?{query}", tree, content_type="application/apply-patch+yaml")
            elif method == "POST":
                peerd.request(method, f"{path.rpartition('/')[0]}?dryRun=All", tree)
            else:
                stored = api_server.admin.get(tree) if method == "PUT" else None
                peerd.request(method, f"{path}?dryRun=All", stored)
        except ApiFailure as failure:
            if failure.status != 403:
                raise
            return False
        return True

    def possible():
        return {what for what, how in ATTEMPTS.items() if succeeds(*how)}

    with closing(api_server.client(api_server.token(SYSTEM, "peerd"))) as peerd:
        grant(api_server, mode="standalone", caAddress="ca:443", revision="blue", gateways={"create": False})
        eventually_equal(possible, ALWAYS | {"renew the Lease of blue"})
        # From here on, a second revision shares the account. Neither policy may hinder the other revision.
        both = ALWAYS | {"renew the Lease of blue", "renew its Lease", "write its proof"}
        for mode, more in (("standalone", AS_CA), ("addon", ADDON)):
            grant(api_server, mode=mode, gateways={"create": False})
            eventually_equal(possible, both | more)
        grant(api_server, settings={"linking": "manual"})
        linking = both | ADDON | {"write a link"}
        eventually_equal(possible, linking)
        for tree in gateway_needs.rights(overview(), EAST_WEST):
            api_server.admin.apply(tree)
        eventually_equal(possible, linking | {"expose a gateway", "delete that gateway"})


def test_a_webhook_may_add_the_keys_that_peerd_may_not_write(new_api_server, tmp_path):
    api_server = new_api_server(with_policies=True)
    admin, issuers = api_server.admin, own("ConfigMap", "peerd-issuers", data={"a": "b"})
    for tree in (namespace(SYSTEM), kube_object("ServiceAccount", "peerd", SYSTEM), issuers):
        admin.apply(tree)
    grant(api_server)

    def write(tree, kind="apply-patch+yaml"):
        """Return the metadata that would be stored, or the refusal."""
        query = "?dryRun=All&fieldManager=peerd" + "&force=true" * kind.startswith("apply")
        try:
            answer = peerd.request(
                "PATCH", admin.path(tree) + query, tree, content_type=f"application/{kind}"
            )
        except ApiFailure as failure:
            return str(failure)
        return answer["metadata"]

    added = {"labels": {"cost-center": "42"}, "annotations": {"example.com/owner": "platform"}}
    with closing(api_server.client(api_server.token(SYSTEM, "peerd"))) as peerd:
        eventually_equal(
            lambda: "not team;" in write(own("ConfigMap", "peerd-imports", labels={"team": "a"})), True
        )
        with adding_keys(admin, tmp_path, added):
            for answer in (write(MIRRORS), write(issuers), write(issuers, "merge-patch+json")):
                assert answer["labels"]["cost-center"] == "42", answer
                assert answer["annotations"]["example.com/owner"] == "platform"
            # peerd's own key is refused, whatever it says about the managers of fields.
            other = {
                "manager": "x",
                "operation": "Update",
                "fieldsType": "FieldsV1",
                "fieldsV1": {"f:data": {}},
            }
            for managers in (None, [{}], [other | {"apiVersion": "v1"}], [other | {"apiVersion": "a/b/c"}]):
                for field in added:
                    tree = own("ConfigMap", "peerd-issuers", **{field: {"copy": "cacerts"}})
                    tree["metadata"] |= {"managedFields": managers} if managers else {}
                    assert "peerd may set only its own" in write(tree, "merge-patch+json")
            added["labels"] |= DEFAULTS
            assert "not gateway.istio.io/defaults-for-class; if a webhook adds that label" in write(issuers)
