"""A team with three clusters that run Istio, and what it does with them."""

import json
import os
import re
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import mkdtemp

from tests.real import faults, istio, sample
from tests.real.clusters import SYSTEM, at_once, until
from tests.real.empty import helm, is_standalone, releases, wipe
from tests.real.joined import host_names
from tests.real.joined.streams import CALLER, Stream, contexts, in_all_ways
from tests.real.operators import NEW_IMAGE, ROLES, SMALL_PEERD, Operator
from tests.real.pods import cpu, pod_spec
from tests.real.with_istiod import shop
from tests.support.rigs.documented import commands

ROOT = Path(__file__).parents[3]
SERVERS = {"app": "witness"}
LOCAL, REMOTE = "local", "remote"
"""Services of all clusters. The first is not global. The second is, and has Pods only in west."""
NAMED = f"{REMOTE}-named"
"""Like `REMOTE`, but it asks for a global name."""
WESTS_ROOT = "root-for-tests"
"""A Secret in west with the key of its root, so that a later run can renew its CA."""
_ENVOY = {"name": "envoy", "resources": cpu("250m")}
"""The default, also for the older releases that requested less."""
_DEPLOYMENT = {"replicas": 1, "containers": [_ENVOY]}
_GATEWAY = {"sidecars": True, "deployment": _DEPLOYMENT, "service": host_names.SERVICE_VALUES}
_DEFAULT_CPU = "250m"
_VALUES = {"peerd": {"resources": SMALL_PEERD}, "peering": {"eastwest": _GATEWAY}}


class Team:
    """East and north call, so one run can try two versions of istiod."""

    def __init__(self, clusters, folder):
        self.east, self.west, self.north = self.clusters = clusters
        self.callers = self.east, self.north
        self.is_flat = bool(os.environ.get("PEERD_TEST_FLAT"))
        self.operator = Operator(folder, clusters, istio.HELMS[0])
        self.operator.use_checkout()
        (folder / "small.yaml").write_text(json.dumps(_VALUES))

    def prepare(self):
        """Install Istio, unless an earlier run has, and the application with one, two and two Pods.

        Each cluster has a root of its own, so that the others can stop trusting it.
        """
        at_once(wipe, filter(is_standalone, self.clusters))
        bare = [cluster for cluster in self.clusters if "ztunnel" not in releases(cluster)]
        at_once(self.install_istio, bare)
        if self.is_flat:
            labels = (cluster.get("namespace", SYSTEM)["metadata"]["labels"] for cluster in self.clusters)
            networks = {each.get("topology.istio.io/network") for each in labels}
            assert networks == {"flat"}, f"FLAT=1 needs new clusters; these have the networks {networks}"
        at_once(self.open_shop, self.clusters)

    def install_istio(self, cluster):
        """East gets istiod's self-signed root. The others get an intermediate CA under a new root."""
        name, certs, ca = ROLES[self.clusters.index(cluster)], Path(mkdtemp(dir=self.operator.folder)), None
        if cluster is not self.east:
            self.run(
                f"peerd certs root --dir {certs}\npeerd certs cluster {name} --root {certs} --dir {certs}"
            )
            ca = certs / name
        istio.install(cluster, name, "flat" if self.is_flat else f"{name}-net", ca=ca)
        if cluster is self.west:
            cluster.kubectl(
                "create", "secret", "generic", WESTS_ROOT, f"--from-file={certs}", namespace=SYSTEM
            )

    def open_shop(self, cluster):
        sample.install(cluster, 0, [])
        until(lambda: cluster.get("serviceaccount", "default"), "the namespace has its account")
        cluster.kubectl("delete", "pod", f"--selector=app={CALLER['app']}")
        names = ["one"] if cluster is self.east else ["one", "two"]
        labels = SERVERS | ({REMOTE: "yes"} if cluster is self.west else {})
        spec = pod_spec("witness", cluster.context) | {"terminationGracePeriodSeconds": 0}
        cluster.apply(
            *(shop.pod(name, "", labels) | {"spec": spec} for name in names),
            shop.service(LOCAL, {}, SERVERS),
            shop.service(REMOTE, shop.EVERYWHERE),
            shop.service(NAMED, shop.WITH_GLOBAL_NAME, {REMOTE: "yes"}),
        )
        if cluster in self.callers:
            cluster.apply(shop.ingress(shop.ordinary(REMOTE), sample.host(NAMED), name=REMOTE))
            start(cluster, shop.gateway("door", "istio", name="http", port=80, protocol="HTTP"), "door-istio")
        shop.ready(cluster, *names)

    def local_calls(self, rate=5):
        return {
            f"{cluster}, {LOCAL}": Stream(cluster, [shop.ordinary(LOCAL)], contexts(cluster), rate=rate)
            for cluster in self.callers
        }

    def usual_calls(self, rate=2.5):
        plans = self.local_calls(rate)
        for cluster in self.callers:
            for service, name in ((REMOTE, "ordinary name"), (NAMED, "global name")):
                plans |= in_all_ways(cluster, [service], [self.west], [name], rate)
        return plans

    @contextmanager
    def west_cut_off(self):
        """Let west's packets vanish. On a flat network, calls pass no gateway, so its Pods vanish too."""
        with ExitStack() as stack:
            fault = stack.enter_context(faults.cut_off(self.west, faults.VANISH, self.callers))
            if self.is_flat:
                running = self.west.items("pod", "--field-selector=status.phase=Running")
                pods = [pod for pod in running if "deletionTimestamp" not in pod["metadata"]]
                fault = stack.enter_context(faults.vanished(self.west, pods))
            yield fault

    def run(self, text, source=ROOT, code=0):
        """Run commands with the peerd of the checkout *source*."""
        return self.operator.run(f"export PYTHONPATH='{source}'; {text}", code)

    def run_seeing(self, roles, text):
        """Run commands with a kubeconfig that has only the contexts *roles*, and confirm their plan."""
        copies = (
            f"kubectl config view --minify --flatten --context {role} > {role}.config; " for role in roles
        )
        files = ":".join(f"$PWD/{role}.config" for role in roles)
        return self.run(f"umask 077; {''.join(copies)}export KUBECONFIG={files}; {{ {text} }} <<< y")

    def join(self, section=("README.md", "Install")):
        lines = "".join(commands(*section)).replace("\\\n", "").splitlines()
        (text,) = (line for line in lines if line.startswith("peerd join"))
        text = re.sub(r"--image \S+", f"--image {NEW_IMAGE}", text.replace("east,west", ",".join(ROLES)))
        with host_names.given(self.clusters):
            self.run(f"{text} --values small.yaml <<< y")
        at_once(lambda cluster: cluster.settle_on(NEW_IMAGE), self.clusters)

    def leave(self):
        self.run(f"peerd leave --contexts {','.join(ROLES)} <<< y")

    def part(self):
        """Leave without restarts of proxies, because the next join restarts them."""
        self.run(f"peerd leave --contexts {','.join(ROLES)} --yes --no-restart")

    def images(self):
        """Return the images of peerd in the clusters, and None if one has no peerd."""
        trees = at_once(lambda cluster: cluster.get("deployment", "peerd", SYSTEM), self.clusters)
        return {tree and tree["spec"]["template"]["spec"]["containers"][0]["image"] for tree in trees}

    def was_upgraded(self):
        """Return whether a cluster keeps `global-names: on` from the last release."""
        kept = at_once(lambda cluster: cluster.get("configmap", "peerd-defaults", SYSTEM), self.clusters)
        return any(tree and tree["data"]["global-names"] == "on" for tree in kept)

    def configure(self, global_names="asked", replicas=2, probes="on", *, default_cpu=False):
        request = _DEFAULT_CPU if default_cpu else SMALL_PEERD["requests"]["cpu"]

        def change(cluster):
            settings = f"settings.global-names={global_names},settings.probe-failover={probes}"
            values = f"--set-string={settings}", f"--set=replicas={replicas},resources.requests.cpu={request}"
            chart = ROOT / "manifests/charts/peerd"
            helm(cluster, "upgrade", "peerd", chart, f"--namespace={SYSTEM}", "--reuse-values", *values)
            cluster.settle(cluster.peerd())

        at_once(change, self.clusters)


def start(cluster, gateway, deployment):
    cluster.apply(gateway)
    cluster.settle(until(lambda: cluster.get("deployment", deployment), f"istiod makes {deployment}"))


def istiod(cluster):
    return cluster.get("deployment", "istiod", SYSTEM)


def generated(cluster, kinds=f"serviceentries,workloadentries,services,gateways.{shop.GATEWAY_API}"):
    """Return kind/name of each object that peerd wrote into the tests' namespace."""
    return set(cluster.kubectl("get", kinds, "--selector=peerd.io/generated", "--output=name").split())
