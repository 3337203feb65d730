"""The files that operators keep still work: cards, install descriptions, inventories and machine folders."""

import asyncio
import json
import os
import shutil
import time
from urllib.parse import unquote

import msgspec
import pytest
import yaml

from peerd import __version__
from peerd.identity import local_tokens
from peerd.inventories.settings import read_inventories
from peerd.model.mode import refusal_of_removed
from peerd.operate.card import read_card, write_card
from peerd.operate.install.install_file import InvalidInstallFileError, read_install_file
from peerd.operate.install.releases import releases
from peerd.operate.machines.folder import read_owner
from peerd.operate.machines.objects import read_machine
from tests.promises.samples import HERE, V0_2, contains

MACHINE = json.loads((V0_2 / "machine-objects.json").read_text())


def samples(pattern):
    files = sorted(HERE.glob(f"*/{pattern}"))
    return pytest.mark.parametrize("file", files, ids=lambda file: f"{file.parent.name}/{file.name}")


@samples("card.*")
def test_a_released_card_is_read_completely(file):
    card, warnings = read_card(file.name, file.read_bytes())
    assert warnings == ()
    assert contains(write_card(card), json.loads(file.with_name("card.json").read_text()))


@samples("inventories.yaml")
def test_a_released_inventory_file_is_read_completely(file):
    now = msgspec.to_builtins(read_inventories(file, "istio-system"))
    assert contains(now, yaml.safe_load(file.read_text()))


@samples("description*.yaml")
def test_a_released_description_installs_the_same_releases_with_the_same_values(file):
    """Helm keeps a value that an upgrade leaves out. So what a first installation implies changes none."""
    if b"mode: split" in file.read_bytes():
        with pytest.raises(InvalidInstallFileError) as refused:
            read_install_file(file.read_bytes())
        assert refused.value.problems == (refusal_of_removed("split"),), "all other fields are read"
        return
    read = (read_install_file(file.read_bytes(), sees_cluster=sees)[0] for sees in (False, True))
    now, implied = ({each.name: msgspec.to_builtins(each) for each in releases(to)} for to in read)
    assert implied.keys() == now.keys()
    assert contains(now, implied)
    # The same charts in new default places: Istio has moved its own, and ours come with the package.
    earlier = {
        "https://blob.istio.io/istio-release/charts": "https://istio-release.storage.googleapis.com/charts",
        "": "manifests/charts",
    }
    for release in now.values() if file.parent == V0_2 else ():
        release["charts"] = earlier.get(release["charts"], release["charts"])
    then = json.loads(file.with_name("description-releases.json").read_text())[file.name]
    for name in then.keys() & {"peerd", "peering"}:
        then[name]["version"] = __version__  # each release installs its own charts
    assert contains(now, then)


@samples("machine-objects.json")
def test_a_released_machine_is_recognised(file):
    entry = next(each for each in json.loads(file.read_text()) if each["kind"] == "WorkloadEntry")
    assert str(read_machine(entry)) == read_owner(file.with_name("machine")) == "shop/legacy"


@pytest.mark.skipif(not shutil.which("curl"), reason="NO CURL: the script of a machine needs it")
async def test_the_script_of_a_released_machine_is_accepted_as_that_machine(
    tmp_path, certificates, new_peerd
):
    """Only an API server issues tokens. The answer shows that peerd accepted the machine."""
    east = new_peerd("east")
    read = [each for each in MACHINE if each["kind"] in {"Namespace", "WorkloadEntry", "ServiceEntry"}]
    east.write("machine", "\n---\n".join(map(json.dumps, read)))
    folder = shutil.copytree(V0_2 / "machine", tmp_path / "machine")
    shutil.copy(certificates / "root-cert.pem", folder)
    token = local_tokens.service_account_token(east._issuer, "shop", "legacy", time.time())
    (folder / "token").write_text(token)
    variables = dict(line.split("=", 1) for line in (folder / "ztunnel.env").read_text().splitlines())
    await east.start()
    variables |= {"XDS_ADDRESS": f"https://{east.bound['--xds-addr']}", "PATH": os.environ["PATH"]}
    script = await asyncio.create_subprocess_exec(
        "sh", folder / "renew", env=variables, stderr=asyncio.subprocess.PIPE
    )
    _, complaint = await script.communicate()
    assert "peerd has no API server that could issue a token" in unquote(complaint.decode())
