"""A bug report has the data that is needed to find a problem. It never contains secrets."""

import msgspec
import pytest
import yaml

from peerd.operate.check import bug_report, report
from peerd.operate.check.catalogue import IDS
from peerd.operate.check.facts import ClusterFacts
from tests.support.builders.checked_facts import NOW, cluster, mesh, pod, replica

TOKEN = "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJwZWVyZCJ9.c2lnbmF0dXJl"
KEY = "-----BEGIN EC PRIVATE KEY-----\nMHcCAQEE\n-----END EC PRIVATE KEY-----"


@pytest.fixture
async def written(tmp_path, monkeypatch):
    async def ask(_cluster, _here):
        yield "logs/peerd-0.txt", f"a line\nAuthorization: Bearer {TOKEN}\n{KEY}\nthe last line".encode()
        yield "page syncz", "it is too old"

    monkeypatch.setattr(bug_report, "_ask", ask)
    tree = pod("peerd-0", labels={"app": "istiod"})
    notes = {"kubectl.kubernetes.io/last-applied-configuration": "hidden-1", "istio.io/rev": "blue"}
    tree["metadata"] |= {"annotations": notes, "managedFields": [{"manager": "hidden-2"}]}
    tree["spec"] = {
        "nodeName": "node-1",
        "volumes": [{"name": "hidden-3"}],
        "containers": [
            {
                "name": "peerd",
                "image": "peerd:1",
                "args": ["serve", "--source=https://hidden:hidden 6@h/all?hidden,dir:a,plugin:p:hidden-7"],
                "env": [{"name": "PROXY", "value": "hidden-4"}],
            },
            {
                "name": "other",
                "image": "x",
                "args": ["hidden-5"],
                "env": [{"name": "NETWORK", "value": "net"}],
            },
        ],
    }
    here = cluster("../east", "west", peerd_pods=(tree,), replicas=(replica("../east", "west"),))
    facts = mesh(here, ClusterFacts("west", NOW, problem="no route to host"))
    await bug_report.write(tmp_path / "new", (None, None), facts, report.run(facts, IDS))
    return tmp_path


def files(root):
    return {
        str(path.relative_to(root / "new")): path.read_text() for path in root.rglob("*") if path.is_file()
    }


async def test_the_report_has_no_secrets(written):
    everything = "\n".join(files(written).values())
    assert not [word for word in ("hidden", "eyJ", "PRIVATE KEY", "MHcC") if word in everything]
    log = files(written)["1-_east/logs/peerd-0.txt"]
    assert log == "a line\nAuthorization: Bearer (removed)\n(removed)\nthe last line"


async def test_the_report_has_the_data_for_diagnosis(written):
    packed = files(written)
    assert {"README.md", "findings.json", "findings.txt", "1-_east/pages/peerd-0/peers.json"} <= packed.keys()
    assert msgspec.json.decode(packed["findings.json"])["clusters"] == ["../east", "west"]
    (tree,) = [
        each
        for each in yaml.safe_load_all(packed["1-_east/objects/pods.yaml"])
        if each["metadata"]["name"] == "peerd-0"
    ]
    own, other = tree["spec"]["containers"]
    assert (own["args"], own["env"]) == (
        ["serve", "--source=https://h/all,dir:a,plugin:p"],
        [{"name": "PROXY"}],
    )
    assert other["env"] == [{"name": "NETWORK", "value": "net"}]
    assert tree["metadata"]["annotations"] == {"istio.io/rev": "blue"}


async def test_its_readme_says_what_is_missing(written):
    text = files(written)["README.md"]
    assert "- ../east: page syncz: it is too old" in text
    assert "- west: no route to host" in text


async def test_others_on_the_machine_cannot_read_it(written):
    modes = {path.stat().st_mode & 0o777 for path in (written / "new").rglob("*") if path.is_file()}
    assert modes == {0o600}
