"""Tokens of a real ztunnel on a machine outside Kubernetes: `make test-ztunnel ZTUNNEL=/path/to/ztunnel`.

One peerd serves two machines from a directory of manifests.
"""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import yaml

from peerd.identity import local_tokens
from peerd.inventories.aws.found import Member
from peerd.inventories.aws.tags import entry_of
from peerd.inventories.entries import manifest_of
from peerd.inventories.settings import Aws
from peerd.model.federation import GatewayNamespaces
from peerd.model.mode import RunMode
from peerd.operate.machines import objects
from peerd.operate.machines.folder import Access, files_of, write_folder
from peerd.operate.machines.objects import objects_of
from peerd.operate.overview import Certificates, GatewayPart, Overview
from tests.e2e.ztunnels import STAY
from tests.support.rigs.installed.machine import Machine
from tests.support.rigs.installed.network import Internet, ip
from tests.support.waiting import eventually, eventually_equal

ZTUNNEL = os.environ.get("PEERD_TEST_ZTUNNEL", "")
pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.skipif(not ZTUNNEL, reason="make test-ztunnel ZTUNNEL=/path/to/ztunnel"),
]
PEERD = str(Path(sys.executable).parent / "peerd")
CONTROL_PLANE = "203.0.113.9"
OVERVIEW = Overview(
    cluster="east",
    network="east-net",
    trust_domain="cluster.local",
    version="",
    mode=RunMode.STANDALONE,
    system_namespace="istio-system",
    identity="",
    certificates=Certificates(),
    gateway=GatewayPart(),
    gateway_namespaces=GatewayNamespaces((), (), ()),
)


class Site:
    """A directory of manifests, a peerd, and the machines `legacy` and `other`."""

    def __init__(self, root, stack):
        self._root = root
        self._internet = Internet()
        stack.callback(self._internet.close)
        ip("-n", self._internet.namespace, "address", "add", f"{CONTROL_PLANE}/24", "dev", "net")
        ip("-n", self._internet.namespace, "link", "set", "lo", "up")
        self.run("certs", "root", "--dir", "certs")
        self.run("certs", "cluster", "east", "--root", "certs", "--dir", "certs")
        self.run("certs", "token-issuer", "--dir", "tokens")
        labels = {"topology.istio.io/network": OVERVIEW.network}
        system = {"metadata": {"name": "istio-system", "labels": labels}}
        trees = {"istio-system": {"apiVersion": "v1", "kind": "Namespace", **system}}
        self.machines = {}
        for number, name in ((5, "legacy"), (6, "other")):
            ports = (objects.Port("http", 80, 8080),)
            vm = objects.Machine("shop", name, f"203.0.113.{number}", name, "", ports)
            for kind, tree in objects_of(vm, "cluster.local", ("istio-system", "peerd")):
                if kind.kind in {"Namespace", "WorkloadEntry", "ServiceEntry"}:
                    key = f"{kind.kind} {tree['metadata']['name']}"
                    trees[key] = {"apiVersion": kind.api_version, "kind": kind.kind, **tree}
            (root / name).mkdir()
            machine = self.machines[name] = Machine(self._internet, vm.address, Path(ZTUNNEL), root / name)
            stack.callback(machine.close)
            access = Access(f"{CONTROL_PLANE}:15012", (root / "certs/root-cert.pem").read_text(), "")
            write_folder(machine.root / "etc/ztunnel", files_of(vm, OVERVIEW, access))
            machine.run("systemctl link /etc/ztunnel/*.service /etc/ztunnel/*.timer")
        (root / "objects").mkdir()
        (root / "objects/all.yaml").write_text(yaml.safe_dump_all(trees.values()))
        self.start()
        stack.callback(self.stop)

    def run(self, *words):
        done = subprocess.run([PEERD, *words], cwd=self._root, check=True, capture_output=True, text=True)
        return done.stdout

    def start(self, *more):
        flags = {
            "cluster-id": "east",
            "source": "dir:objects",
            "ca-dir": "certs/east",
            "state-dir": "state",
            "xds-addr": f"{CONTROL_PLANE}:15012",
            "peer-addr": "127.0.0.1:15013",
            "http-addr": "127.0.0.1:15014",
            "jwks-file": "tokens/jwks.json",
        }
        words = [f"--{name}={value}" for name, value in flags.items()]
        enter = ["nsenter", f"--net=/run/netns/{self._internet.namespace}"]
        with (self._root / "peerd.log").open("ab") as log:
            self._peerd = subprocess.Popen(
                [*enter, PEERD, "serve", *words, *more], cwd=self._root, stdout=log, stderr=log
            )

    def stop(self):
        self._peerd.terminate()
        self._peerd.wait()

    def token(self, machine, account, seconds=3600):
        """Give a machine a new token for the service account *account*, as a renewal does."""
        issuer = local_tokens.load_issuer(self._root / "tokens")
        namespace, _, name = account.partition("/")
        token = local_tokens.service_account_token(issuer, namespace, name, time.time(), ttl=seconds)
        new = self.machines[machine].root / "etc/ztunnel/new"
        new.write_text(token)
        new.rename(new.with_name("token"))


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        yield Site(tmp_path, stack)


_TRY = "set -a; . /etc/ztunnel/ztunnel.env; timeout --signal=KILL 4 /usr/local/bin/ztunnel"


def test_expired_and_foreign_tokens_are_refused(site):
    site.token("other", "shop/other")
    assert site.machines["other"].run("systemctl start ztunnel.service", 90).returncode == 0
    for account, seconds, reason in (
        ("shop/legacy", -1, "authentication failure"),
        ("shop/stranger", 60, "nor that of a machine"),
        ("bank/legacy", 60, "authorization failed"),
    ):
        site.token("legacy", account, seconds)
        output = site.machines["legacy"].run(_TRY).stdout
        assert reason in output, output[-3000:]
        assert "marking server ready" not in output


def test_a_renewed_token_goes_on_without_a_dropped_connection(site, tmp_path):
    """The first token expires, and ztunnel must reconnect. It uses the new token, and calls continue."""
    legacy, other = site.machines["legacy"], site.machines["other"]
    site.token("other", "shop/other")
    site.token("legacy", "shop/legacy", 20)
    other.serve("other")
    for machine in (legacy, other):
        started = machine.run("systemctl start ztunnel.service", 90)
        assert started.returncode == 0, machine.words()
    until = time.monotonic() + 20
    host = "other.shop.svc.cluster.local"
    eventually_equal(partial(legacy.get, f"http://{host}/"), "other", legacy.words)
    files = tmp_path / "files"
    files.mkdir()
    (files / "stay.py").write_text(STAY)
    staying = legacy.begin(f"{sys.executable} {files}/stay.py {host} {files}")
    eventually((files / "begun").exists)
    site.token("legacy", "shop/legacy")
    time.sleep(max(0.0, until - time.monotonic()))
    site.stop()
    site.start()
    before = legacy.words().count("Stream established")
    eventually(lambda: legacy.words().count("Stream established") > before, legacy.words)
    (files / "done").touch()
    output, _ = staying.communicate(timeout=60)
    assert staying.returncode == 0
    assert set(output.split()) == {"other"}
    assert legacy.get(f"http://{host}/") == "other"


def test_an_instance_of_an_inventory_runs_a_ztunnel_as_the_page_says(site, tmp_path):
    """docs/optional/aws.md. `other` becomes the instance, and a directory stands in for EC2."""
    legacy, instance = site.machines["legacy"], site.machines["other"]
    page = (Path(__file__).parents[2] / "docs/optional/aws.md").read_text("utf-8")
    (lines,) = re.findall(r"```ini\n(.*?)```", page, re.DOTALL)
    with (instance.root / "etc/ztunnel/ztunnel.env").open("a") as file:
        file.write(lines.replace("10.0.1.5", "203.0.113.6").replace("/legacy", "/other"))
    own = tmp_path / "objects/all.yaml"
    own.write_text(own.read_text().replace("203.0.113.6", "192.0.2.1"))
    named = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)[1]
    (tmp_path / "objects/named.yaml").write_text(named.replace("legacy", "web"))
    member = Member("i-0123456789abcdef0", "", True, {"peerd:service": "web"}, "203.0.113.6")
    entry = manifest_of(entry_of(member, Aws(region="eu-west-1", tags={}), {"shop": ("other",)}))
    (tmp_path / "vms").mkdir()
    (tmp_path / "vms/one.json").write_text(
        json.dumps({"apiVersion": "networking.istio.io/v1", "kind": "WorkloadEntry", **entry})
    )
    (tmp_path / "inventories.yaml").write_text("vms: {source: 'dir:vms', namespaces: {shop: [other]}}")
    site.stop()
    site.start("--inventories=inventories.yaml")
    instance.serve("instance")
    for name, machine in site.machines.items():
        site.token(name, f"shop/{name}")
        assert machine.run("systemctl start ztunnel.service", 90).returncode == 0, machine.words()
    call = partial(legacy.get, "http://web.shop.svc.cluster.local/")
    eventually_equal(call, "instance", legacy.words)
    identity = 'dst.identity="spiffe://cluster.local/ns/shop/sa/other"'
    eventually(lambda: identity in legacy.words(), legacy.words)
