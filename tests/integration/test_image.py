"""Tests the image without an image builder: what the Dockerfile copies and runs, and how peerd starts."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from tests.support.waiting import eventually

ROOT = Path(__file__).parents[2]
NOBODY = 65532
_PATIENCE = 180.0  # the first start without byte code is slow on a busy machine

pytestmark = pytest.mark.timeout(900)  # building the image downloads packages from a registry


def instructions():
    """Return the Dockerfile's lines as (instruction, arguments). The second stage comes last."""
    lines = (ROOT / "Dockerfile").read_text().splitlines()
    return [tuple(line.split(" ", 1)) for line in lines if line and not line.startswith("#")]


def copied():
    """Return the top-level names that `COPY .` copies, after .dockerignore."""
    lines = (ROOT / ".dockerignore").read_text().splitlines()
    assert lines[0] == "*"
    return [line[1:] for line in lines if line.startswith("!")]


def open_to_all(scratch):
    """Return a directory with a python3 that every user can run."""
    for directory in (Path(sys.base_prefix).resolve() / "bin", Path("/usr/local/bin"), Path("/usr/bin")):
        python = directory / "python3"
        if not python.exists():
            continue
        code = "import ensurepip, sys; sys.exit(sys.version_info < (3, 15))"
        try:
            if as_nobody([python, "-c", code], cwd=scratch, stderr=subprocess.DEVNULL).wait() == 0:
                return directory
        except PermissionError:
            continue
    pytest.fail("no python3 >= 3.15 with ensurepip that other users may run")


@pytest.fixture(scope="module")
def image():
    """Return the image's /opt/peerd as a read-only directory, built by the Dockerfile's own step.

    That step takes a minute. If nothing but peerd's code changed, that code is copied into a cached image.
    """
    with tempfile.TemporaryDirectory(prefix="image-") as scratch:
        root = Path(scratch)
        root.chmod(0o755)
        prefix, python = root / "opt-peerd", open_to_all(root)
        files = "Dockerfile", "pyproject.toml", *sorted((ROOT / "image").iterdir())
        state = repr([python, *((ROOT / name).read_bytes() for name in files)])
        kept = ROOT / ".cache" / "image" / hashlib.sha256(state.encode()).hexdigest()[:16]
        if kept.exists():
            copy(kept, prefix)
            command = prefix / "bin" / "peerd"
            command.write_text(re.sub("^#!.*", f"#!{prefix}/bin/python", command.read_text()))
            (package,) = prefix.glob("lib/python*/site-packages/peerd")
            shutil.rmtree(package)
            copy(ROOT / "peerd", package)
        else:
            install(root / "src", prefix, python)
            kept.parent.mkdir(parents=True, exist_ok=True)
            copy(prefix, new := kept.with_suffix(f".{os.getpid()}"))
            new.rename(kept)
        subprocess.run(["chmod", "-R", "a-w,a+rX", prefix], check=True)
        yield prefix
        subprocess.run(["chmod", "-R", "u+w", prefix], check=True)


def install(source, prefix, python):
    """Run the Dockerfile's steps with the `python3` in the folder *python*."""
    source.mkdir()
    for name in copied():
        (source / name).parent.mkdir(exist_ok=True)
        copy(ROOT / name, source / name)
    assert ("RUN", "/src/image/install.sh /src /opt/peerd") in instructions()
    environment = {**os.environ, "PATH": f"{python}:/usr/bin:/bin"}
    subprocess.run([source / "image" / "install.sh", source, prefix], env=environment, check=True)
    shutil.rmtree(source)


def copy(source, target):
    subprocess.run(["cp", "--archive", source, target], check=True)


@pytest.fixture
def volume():
    """Return a mounted volume, the only place where the container can write."""
    with tempfile.TemporaryDirectory(prefix="state-") as scratch:
        if os.geteuid() == 0:
            os.chown(scratch, NOBODY, NOBODY)
        yield Path(scratch)


def as_nobody(command, **options):
    """Start *command* and return its process. If the tests run as root, use the image's user."""
    if os.geteuid() == 0:
        options |= {"user": NOBODY, "group": NOBODY, "extra_groups": ()}
    environment = {"PATH": "/usr/bin:/bin", "PYTHONDONTWRITEBYTECODE": "1"}
    return subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, **options)


def test_the_image_runs_the_installed_peerd_as_user_nobody():
    steps = instructions()
    assert ("USER", f"{NOBODY}:{NOBODY}") in steps
    assert ("COPY", "--from=build /opt/peerd /opt/peerd") in steps
    entry = json.loads(dict(steps)["ENTRYPOINT"])
    assert entry == ["peerd"]
    assert "PATH=/opt/peerd/bin:$PATH" in dict(steps)["ENV"]


def test_the_image_holds_pinned_run_time_dependencies_only(image):
    pinned = dict(
        line.lower().replace("_", "-").split("==")
        for line in (ROOT / "requirements.txt").read_text().splitlines()
        if "==" in line
    )
    code = "import importlib.metadata as m; print([(d.name, d.version) for d in m.distributions()])"
    done = subprocess.run([image / "bin/python", "-c", code], capture_output=True, check=True, text=True)
    held = {name.lower().replace("_", "-"): version for name, version in eval(done.stdout)}
    held.pop("peerd")
    assert held == {name: pinned[name] for name in held}
    assert not {"pytest", "mypy", "ruff", "hypothesis", "grpcio-tools", "pip", "setuptools"} & set(held)


def test_peerd_serves_from_a_read_only_tree(image, volume):
    """peerd can write only to its volume. It becomes ready, and exits with code 0 after SIGTERM."""
    manifests = volume / "manifests"
    manifests.mkdir(mode=0o755)
    (manifests / "namespace.yaml").write_text(
        "apiVersion: v1\nkind: Namespace\n"
        "metadata: {name: istio-system, labels: {topology.istio.io/network: east}}\n"
    )
    command = [
        *(image / "bin/peerd", "serve", f"--source=dir:{manifests}", f"--state-dir={volume}/state"),
        *(f"--{each}-addr=127.0.0.1:0" for each in ("xds", "peer", "gateway")),
        "--http-addr=127.0.0.1:0",
        "--log-format=json",
    ]
    process = as_nobody(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    try:
        address = None
        for line in process.stdout:
            if match := re.search(r'"http_addr": ?"([^"]+)"', line):
                address = match[1]
                break
        assert address, "peerd exited before it listened"
        eventually(lambda: _status(f"http://{address}/ready") == 200, "peerd is ready")
    finally:
        process.terminate()
        rest = process.communicate(timeout=_PATIENCE)[0]
    assert process.returncode == 0, rest


def test_the_tree_cannot_be_written(image):
    code = f"open({str(image / 'bin' / 'new')!r}, 'w')"
    process = as_nobody([image / "bin/python", "-c", code], stderr=subprocess.PIPE, text=True)
    assert "PermissionError" in process.communicate(timeout=_PATIENCE)[1]


def test_the_image_is_built_where_there_is_a_builder():
    """The test builds the image with docker, podman or buildah, if one of them works on this machine."""
    for tool in ("docker", "podman", "buildah"):
        if (
            shutil.which(tool)
            and subprocess.run([tool, "info"], capture_output=True, check=False).returncode == 0
        ):
            subprocess.run([tool, "build", "--quiet", "--tag", "peerd:test", str(ROOT)], check=True)
            return
    pytest.skip("NO IMAGE BUILDER: docker, podman, buildah: none answers")


def _status(url):
    try:
        with urllib.request.urlopen(url, timeout=30) as answer:
            return answer.status
    except urllib.error.HTTPError as refused:
        refused.close()
        return refused.code
    except TimeoutError, OSError:
        return 0
