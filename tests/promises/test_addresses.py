"""Each address in the manual that the last release prints still leads to its text."""

import subprocess
import sys

import pytest

from tests.promises.names import promised
from tests.support.rigs.documented import ROOT, anchors


@pytest.mark.parametrize("address", promised("addresses"))
def test_an_address_has_its_page_and_its_anchor(address):
    page, _, anchor = address.partition("#")
    file = ROOT / "docs" / page
    assert anchor in {"", *anchors(file)} or f'id="{anchor}"' in file.read_text("utf-8")


def test_the_site_has_no_broken_link(tmp_path):
    subprocess.run([sys.executable, ROOT / "docs/build_site.py", tmp_path / "site"], check=True)
