"""Three clusters in mode standalone, installed and linked as the guides say. They stay so afterwards."""

import yaml

from peerd.model.istio_faults import needs_one_uri
from peerd.model.versions import numbers
from tests.real.clusters import SYSTEM, at_once
from tests.real.empty import is_standalone, releases, wipe
from tests.real.istio import HELMS, SOURCES
from tests.real.joined.team import WESTS_ROOT
from tests.real.operators import NEW_IMAGE, PLACES, ROLES, ROOT, SMALL_PEERD, Operator
from tests.real.pods import cpu

_VALUES = {
    "peerd": {"resources": SMALL_PEERD, "settings": {"share-view": "on"}},
    "ztunnel": {"resources": cpu("200m")},
    "istio-cni": {"resources": cpu("20m")},
}


class Installation:
    """The clusters have one root. If their ztunnel allows it, each has a trust domain of its own."""

    def __init__(self, clusters, folder):
        assert NEW_IMAGE, "NEW_IMAGE must name the image of this checkout"
        self.clusters, self.west = clusters, clusters[1]
        self.operator = Operator(folder, clusters, HELMS[0])
        self.operator.use_checkout()

    def prepare(self):
        """Replace any other mesh. If an earlier run has installed this one, only upgrade it."""
        if all(map(is_standalone, self.clusters)):
            at_once(self.install, self.clusters)
            self._link(ROOT)
        else:
            self.begin_anew()

    def begin_anew(self, image=NEW_IMAGE, source=ROOT):
        """The root's key goes into a Secret, from which `renew_ca` takes it."""
        at_once(wipe, filter(releases, self.clusters))
        self.operator.run("peerd certs root --dir certs")
        self.operator.run(f"peerd certs cluster {' '.join(ROLES)} --root certs --dir certs")
        at_once(lambda cluster: self.install(cluster, image, source), self.clusters)
        files = f"--from-file={self.operator.folder / 'certs'}"
        self.west.kubectl("create", "secret", "generic", WESTS_ROOT, files, namespace=SYSTEM)
        self._link(source)

    def _link(self, source):
        self.operator.run(f"PYTHONPATH='{source}' peerd multicluster link --contexts {','.join(ROLES)}")

    def install(self, cluster, image=NEW_IMAGE, source=ROOT):
        """Run `peerd install` with the command and the charts of the checkout *source*."""
        role = ROLES[self.clusters.index(cluster)]
        is_new = "peerd" not in releases(cluster)
        fields = {
            "cluster": role,
            "network": f"{role}-net",
            "peerd": {"image": image} | ({"certificates": f"certs/{role}"} if is_new else {}),
            "values": _VALUES,
        }
        if not needs_one_uri(numbers(SOURCES.version)):
            fields |= {"trustDomain": f"{role}.example", "trustedDomains": [f"{to}.example" for to in ROLES]}
        (self.operator.folder / f"{role}.yaml").write_text(PLACES + yaml.safe_dump(fields))
        self.operator.run(f"PYTHONPATH='{source}' peerd install {role}.yaml --context {role}")
        cluster.settle_on(image)
