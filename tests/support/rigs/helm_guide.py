"""The files of docs/start/join-with-helm.md, for east and for west."""

import re
import shutil

import yaml

from tests.support.rigs.documented import ROOT, blocks

GUIDE = "docs/start/join-with-helm.md"
_OTHER = {"east": "west", "west": "east"}


def write_files(folder, addresses=None):
    """Write what the guide shows. The links are left out until the *addresses* of the gateways are known."""
    shutil.copytree(ROOT / "manifests/charts", folder / "charts", dirs_exist_ok=True)
    for cluster, peer in _OTHER.items():
        for language, shown in blocks(GUIDE):
            text = shown if cluster == "east" else re.sub(r"\b(east|west)\b", lambda to: _OTHER[to[0]], shown)
            name, _, is_continued = text.partition("\n")[0].removeprefix("# ").partition(", ")
            if language != "yaml" or (is_continued and not addresses):
                continue
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            with (folder / name).open("a" if is_continued else "w") as file:
                file.write(text.replace("203.0.113.7", addresses[peer]) if is_continued else text)


def values(folder, cluster, release):
    return yaml.safe_load((folder / "clusters" / cluster / f"{release}.values.yaml").read_text())
