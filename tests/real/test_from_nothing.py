"""Installs, upgrades and removes peerd in empty clusters, as docs/platform/standalone-tutorial.md does."""

import re
import subprocess
import sys
import time

import pytest
import yaml

from tests.real import sample
from tests.real.calls import calling
from tests.real.clusters import GATEWAYS, at_once
from tests.real.empty import NEEDS_EMPTY, names, releases
from tests.real.istio import HELMS
from tests.real.operators import LAST, LAST_IMAGE, NAMES, NEW_IMAGE, PLACES, Operator, answers, tutorial
from tests.real.pods import IMAGE
from tests.support.rigs.documented import ROOT

SYSTEM = "--namespace istio-system"
pytestmark = NEEDS_EMPTY


@pytest.fixture(scope="module")
def wheel(tmp_path_factory):
    place = tmp_path_factory.mktemp("wheel")
    build = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", f"git+file://{ROOT}"]
    subprocess.run(build, cwd=place, check=True)
    (built,) = place.glob("*.whl")
    return built


def placed(text):
    """Change only where images and other projects' files come from."""
    text = text.replace("registry.example.com/peerd:0.13.0", NEW_IMAGE)
    text = text.replace("docker.io/library/python:3.15-slim", IMAGE)
    return re.sub(r"^version: .*\n", lambda _: PLACES, text, flags=re.MULTILINE)


@pytest.mark.parametrize("source", ["wheel", "git"])
def test_the_tutorial(empty, wheel, tmp_path, source):
    """The wheel's run uses the first of HELMS, and the other run the last."""
    operator = Operator(tmp_path / "folder", empty, HELMS[0 if source == "wheel" else -1])
    install = tutorial("Install the command")
    if source == "wheel":
        (operator.folder / wheel.name).write_bytes(wheel.read_bytes())
    else:
        install = install.replace(f"./{wheel.name}", f"git+file://{ROOT}")
    operator.run(install)

    def follow(heading):
        return operator.run(placed(tutorial(heading)))

    assert "Cluster west is ready" in follow("Install the clusters")
    follow("Link them")
    assert "Passed: 10 steps passed, 0 failed" in follow("Test the links")
    follow("Run the application")
    assert answers(follow("Call it")).keys() == {"east", "west"}
    output = follow("Cut west off")
    assert answers(output) == {"east": 40}
    assert "CallsMoved" in output
    assert answers(follow("Bring it back")).keys() == {"east", "west"}
    follow("Clean up")
    for cluster in empty:
        assert not releases(cluster)
        assert not [name for name in names(cluster, "clusterrole") if re.match("peerd|istio", name)]
        assert not cluster.items(f"serviceentries,{GATEWAYS}", "--all-namespaces")


@pytest.fixture(scope="module")
def venv(wheel):
    place = wheel.with_name("venv")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", place], check=True)
    pip = [sys.executable, "-m", "pip", "--python", place / "bin/python"]
    subprocess.run([*pip, "install", "--quiet", wheel], check=True)
    return place


@pytest.fixture
def operators(empty, venv, tmp_path):
    """East's operator has the first of HELMS, and west's has the last. They share peerd and the CAs."""
    east, west = (Operator(tmp_path / name, empty, HELMS[-index]) for index, name in enumerate(NAMES))
    for operator in (east, west):
        (operator.folder / "venv").symlink_to(venv)
    east.run("peerd certs root --dir certs\npeerd certs cluster east west --root certs --dir certs")
    (west.folder / "certs").symlink_to(east.folder / "certs")
    return east, west


def describe(operator, **fields):
    """Write the description of the operator's cluster, and return the arguments that install it."""
    name = operator.folder.name
    peerd = {"image": NEW_IMAGE, "certificates": f"certs/{name}"} | fields.pop("peerd", {})
    tree = {"cluster": name, "network": f"{name}-net", "peerd": peerd}
    tree = tree | yaml.safe_load(PLACES) | fields
    (operator.folder / "cluster.yaml").write_text(yaml.safe_dump({key: v for key, v in tree.items() if v}))
    return f"install cluster.yaml --context {name}"


def link_and_serve(operators, empty):
    operators[0].run("peerd multicluster link --contexts east,west --wait 4m")
    at_once(lambda plan: sample.install(*plan, [sample.SHARED]), zip(empty, (0, 2), strict=True))


def test_other_namespaces_a_missing_image_and_force(empty, operators):
    """peerd runs in `mesh` and ztunnel in kube-system. Another tool has made one of the objects."""
    places = {"installNamespace": "mesh", "ztunnelNamespace": "kube-system", "scalingProfile": "Demo"}
    missing = "localhost/missing/ztunnel:1"

    def install(operator):
        kubectl = f"kubectl --context {operator.folder.name}"
        operator.run(
            f"{kubectl} create namespace mesh\n{kubectl} create configmap istio -n mesh --from-literal=mesh="
        )
        assert "onConflict: Force" in operator.run(f"peerd {describe(operator, **places)}", code=1)
        broken = describe(operator, **places, onConflict="Force", values={"ztunnel": {"image": missing}})
        error = f"DaemonSet kube-system/ztunnel is not ready: cannot pull the image {missing}"
        assert error in operator.run(f"peerd {broken}", code=1)
        operator.run(f"peerd {describe(operator, **places, values={'ztunnel': {'image': 'ztunnel'}})}")

    at_once(install, operators)
    link_and_serve(operators, empty)
    with calling(empty[0], sample.SHARED, [empty[1]]) as caller:
        time.sleep(3)
    assert caller.calls().answered_by(empty[1])
    assert not caller.calls().failed()


def test_an_upgrade_and_a_rollback_lose_no_call(empty, operators):
    """East has no Pod of the application, so each call passes west's gateway."""
    if not LAST_IMAGE:
        pytest.skip(f"needs LAST_IMAGE, the image of commit {LAST}")
    old = operators[0].folder / "old"
    old.mkdir()
    operators[0].unpack(LAST, old)

    def install_old(operator):
        kubectl = f"kubectl --context {operator.folder.name}"
        peerd = {"image": LAST_IMAGE, "charts": f"{old}/manifests/charts"}
        operator.run(f"PYTHONPATH={old} peerd {describe(operator, peerd=peerd)}")
        operator.run(
            f"{kubectl} rollout status daemonsets {SYSTEM}\n"
            f"{kubectl} scale deployment peerd {SYSTEM} --replicas 3"
        )

    def settle(image):
        at_once(lambda cluster: cluster.settle_on(image), empty)

    at_once(install_old, operators)
    settle(LAST_IMAGE)
    link_and_serve(operators, empty)
    with calling(empty[0], sample.SHARED, [empty[1]]) as caller:
        began = time.monotonic()
        at_once(lambda each: each.run(f"peerd {describe(each)}"), operators)
        settle(NEW_IMAGE)
        upgraded = time.monotonic()
        at_once(
            lambda each: each.run(f"helm --kube-context {each.folder.name} rollback peerd {SYSTEM}"),
            operators,
        )
        settle(LAST_IMAGE)
        done = time.monotonic()
        time.sleep(4)
    calls = caller.calls()
    print(f"\nupgrade: {calls.between(began, upgraded)}\nrollback: {calls.between(upgraded)}")
    print(f"failed at second: {[round(call.began - began, 1) for call in calls.failed()]}")
    assert not caller.lost()
    assert calls.between(done)
