"""docs/optional/inventories.md: an installed plug-in and a directory feed one peerd.

The plug-in is examples/consul. It talks to a fake Consul, whose answers follow Consul's public API
documentation.
"""

import re
import tomllib
from pathlib import Path

import pytest
from aiohttp import web

from peerd.model.address import TunnelProtocol
from peerd.model.changes import ObjectChange
from peerd.model.forms import ConfigError
from peerd.model.mesh import Settings
from peerd.sources.choose import choose
from tests.support.fakes.http_server import serving
from tests.support.fakes.recorded_sink import running
from tests.support.rigs.derived import workload
from tests.support.rigs.documented import ROOT
from tests.support.rigs.worlds import from_scratch

ANSWERS = Path(__file__).parent / "consul"
EXAMPLE = ROOT / "examples" / "consul"


@pytest.fixture
async def consul():
    async def services(_request):
        return web.FileResponse(ANSWERS / "catalog-services.json")

    async def health(request):
        assert request.query == {"passing": "true"}
        path = ANSWERS / f"health-{request.match_info['name']}.json"
        return web.FileResponse(path) if path.exists() else web.json_response([])

    async with serving({"/v1/catalog/services": services, "/v1/health/service/{name}": health}) as url:
        yield url


def install(target):
    """Put the example where `pip install` would put it, with its entry points."""
    project = tomllib.loads((EXAMPLE / "pyproject.toml").read_text())["project"]
    place = target / f"{project['name'].replace('-', '_')}-{project['version']}.dist-info"
    place.mkdir(parents=True)
    (place / "METADATA").write_text(
        f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
    )
    ((group, entries),) = project["entry-points"].items()
    lines = (f"{name} = {value}" for name, value in entries.items())
    (place / "entry_points.txt").write_text("\n".join([f"[{group}]", *lines, ""]))
    (target / "peerd_consul.py").write_text((EXAMPLE / "peerd_consul.py").read_text())


async def test_a_consul_catalogue_and_a_directory_are_one_cluster(consul, tmp_path, monkeypatch):
    install(tmp_path / "packages")
    monkeypatch.syspath_prepend(tmp_path / "packages")
    (tmp_path / "site").mkdir()
    (tmp_path / "site" / "system.yaml").write_text(
        "{apiVersion: v1, kind: Namespace, metadata: {name: istio-system}}"
    )
    page = (ROOT / "docs/reference/sources.md").read_text("utf-8")
    (text,) = re.findall(r"--source (dir:site,plugin:consul:[^`]+)", page)
    text = text.replace("dir:site", f"dir:{tmp_path}/site").replace("http://127.0.0.1:8500", consul)
    async with running(choose(text), 60) as sink:
        assert not sink.problems
    assert ("Namespace", "istio-system") in {(kind, key.name) for kind, key in sink.objects}

    changes = [ObjectChange(kind, key, value) for (kind, key), value in sink.objects.items()]
    seen = from_scratch(changes, Settings(cluster_id="dc1"))
    first = workload(seen, "foobar-web-1")
    assert (first.addresses, first.capacity) == ((bytes((10, 1, 10, 12)),), 10)
    assert (first.tunnel_protocol, first.service_account) == (TunnelProtocol.HBONE, "web")
    (exported,) = seen.parts["exports"].values()
    assert (exported.global_host, exported.capacity[0].healthy) == ("web.consul.mesh.internal", 11)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("plugin:missing", "there is no such plug-in"),
        ("plugin:", "is not a source"),
        ("kube:", "is not a source"),
        ("https://", "is not a URL"),
        ("http://[::1", "is not a URL"),
        ("http://127.0.0.1:http/", "is not a URL"),
        ("kube,dir:/", "cannot be one of several"),
        ("dir:/nowhere", "is not a directory"),
        ("dir:/,kube", "is not a directory"),
    ],
)
def test_an_invalid_source_is_refused(text, problem):
    with pytest.raises(ConfigError, match=problem):
        choose(text)
