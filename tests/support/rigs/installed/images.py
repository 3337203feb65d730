"""Stand-ins for the images of peerd and Envoy, without a registry. The Dockerfile defines peerd's image."""

import compileall
import json
import shlex
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import peerd
from peerd.gateway.companion import find_envoy

ROOT = Path(__file__).parents[4]
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Image:
    entrypoint: tuple[str, ...]
    environment: dict[str, str]
    user: int
    links: dict[str, str]  # path in the container -> path on this machine


OTHERS: dict[str, Image] = {}
"""Images of other projects, by name without the tag. A test adds an image here if it has the programs."""


def find(name: str) -> Image | None:
    """Return the image with that name and tag, or None if no registry would have it."""
    repository, _, tag = name.removeprefix("docker.io/").partition("@")[0].rpartition(":")
    match repository.rpartition("/")[2], tag:
        case "peerd", peerd.__version__ | "0.1.0":  # the charts of earlier releases name 0.1.0
            return _ours()
        case "envoy", _ if repository == "envoyproxy/envoy":
            return Image(
                ("envoy",), {"PATH": f"/envoy:{PATH}"}, 101, {"/envoy": str(Path(find_envoy()).parent)}
            )
    return OTHERS.get(repository)


@cache
def _ours() -> Image:
    """Return the image of the Dockerfile's last stage. Its packages come from the tests' own environment."""
    compileall.compile_dir(ROOT / "peerd", quiet=2)  # as the image's steps do
    stage = (ROOT / "Dockerfile").read_text().rpartition("\nFROM ")[2].splitlines()[1:]
    lines = [line.split(" ", 1) for line in stage if line and not line.startswith("#")]
    words = dict(lines)
    environment = {"PATH": PATH}
    for name, _, value in (each.partition("=") for each in shlex.split(words["ENV"])):
        environment[name] = value.replace("$PATH", environment["PATH"])
    entrypoint = tuple(json.loads(words["ENTRYPOINT"]))
    installed = words["COPY"].split()[-1]
    return Image(entrypoint, environment, int(words["USER"].partition(":")[0]), {installed: sys.prefix})
