"""Make the pictures in docs/images: `make pictures`. It needs Graphviz and Chromium."""

import os
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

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


def _photograph_dashboard() -> None:
    """Take the picture from the demo's first cluster."""
    browser = [_program("chromium"), *_BROWSER_FLAGS, f"--screenshot={_IMAGES / 'dashboard.png'}"]
    if os.geteuid() == 0:
        browser.append("--no-sandbox")  # Chromium does not start as root otherwise
    command = [Path(sys.executable).with_name("peerd"), "demo", "--keep", "--patience=120"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as demo, TemporaryDirectory() as home:
        try:
            urls = (url for line in demo.stdout or () for url in re.findall(r"http://[\d.:]+/(?=\s)", line))
            url = next(urls, "") or sys.exit("the demo has failed; run `make demo` to see why")
            subprocess.run([*browser, f"--user-data-dir={home}", url], check=True, capture_output=True)
        finally:
            demo.send_signal(signal.SIGTERM)
            demo.communicate()


if __name__ == "__main__":
    _draw_diagrams()
    _photograph_dashboard()
