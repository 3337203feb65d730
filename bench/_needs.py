"""Checks what a benchmark needs before it measures. Each function exits with the fix if that is missing."""

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from peerd.gateway.companion import find_envoy
from tests.support.apiserver import MissingError, find
from tests.support.apiserver.binaries import Binaries

_IN_OWN_NETWORK = "PEERD_BENCH_ALONE"


def need_commands(*names: str) -> None:
    """Exit unless all these commands are in PATH."""
    if missing := [name for name in names if shutil.which(name) is None]:
        sys.exit(f"install {' and '.join(missing)}: this benchmark does not find that in PATH")


def need_program(variable: str, what: str, below: str = "") -> None:
    """Exit unless an environment variable names a program, or a folder that has the program at *below*.

    The variable is made absolute, because some programs are started in other folders.
    """
    named = os.environ.get(variable, "")
    if not named:
        sys.exit(f"set {variable} to {what}")
    program = Path(named, below)
    if not (program.is_file() and os.access(program, os.X_OK)):
        sys.exit(f"{program} is no program that can be run: set {variable} to {what}")
    os.environ[variable] = str(Path(named).absolute())


def need_envoy() -> None:
    """Exit unless an Envoy is installed."""
    if not find_envoy():
        sys.exit("there is no Envoy: run `make install`, or put `envoy` into PATH")


def need_api_server() -> Binaries:
    """Return the programs and CRDs of an API server. In a fresh clone, this downloads the CRDs with Go."""
    try:
        return find()
    except MissingError as missing:
        sys.exit(f"no API server: {missing}")
    except subprocess.CalledProcessError:
        sys.exit(
            "Go could not download the CRDs of Istio and the Gateway API. Let it reach its module proxy,"
            " or name a directory with them in PEERD_CRDS"
        )


def prepare_for_istiod(module: str, arguments: Sequence[object]) -> None:
    """Check for istiod, and call `enter_own_network`. That also hides a cloud's metadata server."""
    need_program("ISTIOD", "the path of Istio's program pilot-discovery")
    enter_own_network(module, arguments)


def enter_own_network(module: str, arguments: Sequence[object]) -> None:
    """Check for an API server, and run the benchmark *module* again in a new network namespace.

    There, peerd's probes cannot leave the machine. Nothing can be downloaded there either, so the CRDs are
    fetched first. Making the namespace needs root.
    """
    need_api_server()
    if _IN_OWN_NETWORK in os.environ:
        return
    need_commands("unshare", "ip", "mount")
    tried = subprocess.run(["unshare", "--net", "true"], capture_output=True, text=True, check=False)
    if tried.returncode:
        sys.exit(f"run this benchmark as root, because it makes a network namespace ({tried.stderr.strip()})")
    command = [sys.executable, "-m", module, *map(str, arguments)]
    setup = 'ip link set lo up && exec "$@"'
    os.environ[_IN_OWN_NETWORK] = "1"
    os.execvp("unshare", ["unshare", "--net", "sh", "-c", setup, "sh", *command])


def other_checkout() -> Path | None:
    """Return the checkout of another release that OTHER_CHECKOUT names, if any."""
    folder = os.environ.get("OTHER_CHECKOUT")
    if folder and not any(Path(folder, "peerd").glob("**/mirror*/store.py")):
        sys.exit(f"{folder} has no peerd with mirrors: set OTHER_CHECKOUT to the root of a checkout")
    return Path(folder).absolute() if folder else None
