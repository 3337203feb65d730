"""Make the pictures in docs/images: `make pictures`. It needs Graphviz and Chromium."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import urlopen

_IMAGES = Path(__file__).resolve().parent / "images"
_BROWSER_FLAGS = (
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync", "--hide-scrollbars", "--window-size=1100,900",
)  # fmt: skip


def _program(name: str) -> str:
    return shutil.which(name) or sys.exit(f"{name} is not in your PATH; install Graphviz and Chromium")


def _draw_diagrams() -> None:
    for source in _IMAGES.glob("*.dot"):
        subprocess.run([_program("dot"), "-Tsvg", source, "-o", source.with_suffix(".svg")], check=True)


def _dashboard() -> bytes:
    """Return the page of the demo's first cluster. It needs no other files."""
    command = [Path(sys.executable).with_name("peerd"), "demo", "--keep", "--patience=120"]
    output = subprocess.check_output(command, text=True)
    (stop,) = re.findall(r"kill [\d ]+&& rm -r \S+", output)  # the clusters outlive the command
    try:
        port = re.findall(r"http://127\.0\.0\.1:(\d+)/\s", output)[0]
        with urlopen(f"http://127.0.0.1:{port}/") as answer:
            return answer.read()
    finally:
        subprocess.run(["/bin/sh", "-c", stop], check=False)


def _photograph_dashboard() -> None:
    browser = [_program("chromium"), *_BROWSER_FLAGS]
    if os.geteuid() == 0:
        browser.append("--no-sandbox")  # Chromium does not start as root otherwise
    with TemporaryDirectory() as home:
        page, picture = Path(home, "page.html"), Path(home, "dashboard.png")
        page.write_bytes(_dashboard())
        subprocess.run([*browser, f"--user-data-dir={home}", f"--screenshot={picture}", page], check=True)
        shutil.copy(picture, _IMAGES)


if __name__ == "__main__":
    _draw_diagrams()
    _photograph_dashboard()
