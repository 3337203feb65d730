"""A cluster moves from mode standalone to addon and back, by the commands of docs/platform/migration.md."""

import time
from contextlib import ExitStack

import yaml

from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import NAMESPACE, at_once
from tests.real.empty import NEEDS_EMPTY
from tests.real.istio import HELMS
from tests.real.operators import NAMES, NEW_IMAGE, PLACES, SMALL_PEERD, Operator
from tests.real.pods import cpu, named
from tests.support.rigs.documented import commands

pytestmark = NEEDS_EMPTY

PAGE = "docs/platform/migration.md"
TRUST_DOMAIN = "example.com"
LOCAL, OF_EAST, DATABASE = "local", "of-east", "database"
_VALUES = {
    "peerd": {"resources": SMALL_PEERD},
    "ztunnel": {"resources": cpu("200m")},
    "istio-cni": {"resources": cpu("20m")},
}
_ISTIOD = {
    "istiod": {"autoscaleEnabled": False, "resources": {"requests": {"cpu": "100m", "memory": "100Mi"}}}
}
_RESOLVE = "import socket, sys; print(*map(socket.gethostbyname, sys.argv[1:]))"


def _describe(operator, name, mode):
    fields = {
        "cluster": name,
        "network": f"{name}-net",
        "mode": mode,
        "trustDomain": TRUST_DOMAIN,
        "peerd": {"image": NEW_IMAGE, "certificates": f"certs/{name}"},
        "values": _VALUES | (_ISTIOD if mode == "addon" else {}),
    }
    (operator.folder / f"{name}.yaml").write_text(PLACES + yaml.safe_dump(fields))


def _service(name, labels, port="http"):
    spec = {"selector": {"app": "server"}, "ports": [{"name": port, "port": 80, "targetPort": 8080}]}
    return named("v1", "Service", name, labels) | {"spec": spec}


def _addresses(cluster):
    """Return what the names of an HTTP port, a TCP port and an own Service resolve to in a Pod."""
    hosts = map(sample.host, (sample.SHARED, DATABASE, OF_EAST))
    return cluster.kubectl("exec", "deployment/server", "--", "python3", "-c", _RESOLVE, *hosts).split()


def test_east_gets_an_istiod_and_gives_it_up_again(empty, tmp_path):
    """East calls itself and west, and west calls east. West stays standalone."""
    east, west = empty
    operator = Operator(tmp_path / "folder", empty, HELMS[0])
    operator.use_checkout()
    operator.run("peerd certs root --dir certs\npeerd certs cluster east west --root certs --dir certs")
    for name in NAMES:
        _describe(operator, name, "standalone")
    at_once(lambda name: operator.run(f"peerd install {name}.yaml --context {name}"), NAMES)
    operator.run("peerd multicluster link --contexts east,west --wait 4m\nkubectl config use-context east")
    at_once(lambda plan: sample.install(plan[0], 1, plan[1]), [(east, [OF_EAST]), (west, [sample.SHARED])])
    east.apply(_service(LOCAL, {}))
    west.apply(_service(DATABASE, {"solo.io/service-scope": "global"}, "tcp"))

    with ExitStack() as stack:
        callers = {
            "local": stack.enter_context(calling(east, f"{LOCAL}.{NAMESPACE}", [east])),
            "to west": stack.enter_context(calling(east, sample.SHARED, [west])),
            "from west": stack.enter_context(calling(west, OF_EAST, [east])),
        }
        before, ztunnels = _addresses(east), east.pods(east.ztunnel())
        for old, new in (("standalone", "addon"), ("addon", "standalone")):
            began = time.monotonic()
            _describe(operator, "east", new)
            (text,) = commands(PAGE, f"From {old} to {new}")
            operator.run(text.replace("cluster.local", TRUST_DOMAIN))
            assert east.mode == new
            east.settle_on(NEW_IMAGE)
            operator.run("peerd multicluster check --contexts east,west --wait 2m")
            for name, caller in callers.items():
                print(f"\n{new}, {name}: {caller.calls(began)}", end="")
                assert not caller.lost()
            assert _addresses(east) == before
        assert [pod["metadata"]["uid"] for pod in east.pods(east.ztunnel())] == [
            pod["metadata"]["uid"] for pod in ztunnels
        ]
