"""Make the pictures in docs/images: `make pictures`. It needs Graphviz and Chromium."""

import asyncio
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from peerd.model.routing import PathQuality
from peerd.status import gateway_conditions
from tests.support.rigs.browser import chromium
from tests.support.rigs.dashboard import NORTH, WEST, Dashboard

_IMAGES = Path(__file__).resolve().parent / "images"


def _program(name: str) -> str:
    return shutil.which(name) or sys.exit(f"{name} is not in your PATH; install Graphviz and Chromium")


def _draw_diagrams() -> None:
    for source in _IMAGES.glob("*.dot"):
        subprocess.run([_program("dot"), "-Tsvg", source, "-o", source.with_suffix(".svg")], check=True)


async def _photograph_dashboard() -> None:
    """Show the tests' cluster in mode addon, while the Pods of one peer do not answer."""
    async with Dashboard() as dashboard, chromium() as browser:
        dashboard.put_west(path=gateway_conditions.Path.WORKLOADS_UNREACHABLE)
        dashboard.change(qualities={WEST: PathQuality(0.031, 0), NORTH: PathQuality(0.012, 0)})
        await browser.open(f"{dashboard.url}/")
        (_IMAGES / "dashboard.png").write_bytes(await browser.screenshot())


if __name__ == "__main__":
    _draw_diagrams()
    asyncio.run(_photograph_dashboard())
