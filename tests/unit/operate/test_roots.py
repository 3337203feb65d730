"""Rotation of a root: the clusters that `peerd certs rotate` asks, and the findings of the check `roots`."""

from types import SimpleNamespace

import pytest

from peerd.identity.rotation import before_removal, before_signing
from peerd.model.diagnostic import Level
from peerd.operate import roots
from peerd.operate.check.certificates import roots as check
from peerd.operate.control_plane import PageError
from peerd.transport.tls import public_key_sha256
from tests.support.builders.checked_facts import NOW, ROOT, cluster, mesh, overview, replica

OLD, NEW = public_key_sha256(ROOT.certificate), "b" * 64
LONG_AGO, YESTERDAY, TODAY = "2025-01-01T00:00:00Z", "2025-12-20T00:00:00Z", "2025-12-22T10:00:00Z"


def row(name, issuer=OLD, *, new="", changed=LONG_AGO, domain="cluster.local", heard=True):
    """Return a row of `/debug/mesh`. *new* is the time when the cluster got the new root, or empty."""
    held = [(OLD, "CN=old", "2030-01-01T00:00:00Z", LONG_AGO)]
    held += [(NEW, "CN=new", "2035-01-01T00:00:00Z", new)] if new else []
    return {
        "cluster": name,
        "heard": heard,
        "unknownSince": "" if heard else TODAY,
        "trustDomain": domain,
        "trust": {
            "issuer": issuer,
            "issuerSince": changed,
            "lifetimeSeconds": 86400.0,
            "behind": False,
            "roots": [
                {"keySha256": key, "name": text, "notAfter": end, "trustDomain": domain, "since": since}
                for key, text, end, since in held
            ],
        },
    }


@pytest.fixture
def ask(monkeypatch):
    """Return a function that finds the clusters that block a step.

    *pages* has the page of each cluster, or None if the cluster runs no peerd.
    """

    async def asked(step, pages, changed=(), key=OLD):
        async def find(cluster):
            return () if pages[cluster.context] is None else (cluster.context,)

        async def read(_cluster, name, _page):
            if isinstance(pages[name], Exception):
                raise pages[name]
            return pages[name]

        monkeypatch.setattr(roots, "find_replicas", find)
        monkeypatch.setattr("peerd.operate.pages.read_page", read)
        monkeypatch.setattr(roots, "public_key_sha256", lambda _root: key)
        clusters = [SimpleNamespace(context=name, system_namespaces=("istio-system",)) for name in pages]
        return await roots.obstacles(clusters, ROOT.certificate, step, NOW, changed)

    return asked


async def test_a_root_that_all_clusters_use_is_not_removed(ask):
    """The CA files for step 2 of the rotation exist, but nobody has put them into the Secrets."""
    pages = {name: [row(name, new=YESTERDAY)] for name in ("east", "west")}
    obstacles = await ask(before_removal, pages)
    assert [(each.cluster, each.level) for each in obstacles] == [
        ("east", Level.WARNING),
        ("west", Level.WARNING),
    ]
    assert await ask(before_signing, pages) == (), "a new key under the same root changes nothing for others"


async def test_a_root_matters_only_in_the_trust_domains_of_clusters_that_change(ask):
    """West has its own trust domain and its own roots. Its mesh configuration lists east's roots."""
    east, west = row("east", new=YESTERDAY), row("west", domain="west.local")
    west["trust"]["roots"] += [{**each, "trustDomain": "cluster.local"} for each in east["trust"]["roots"]]
    pages = {"east": [east], "west": [west]}
    assert await ask(before_signing, pages, {"east"}, NEW) == ()
    assert await ask(before_signing, pages, {"east", "west"}, NEW)
    assert await ask(before_signing, pages, {"unknown"}, NEW), "a folder may have another name"


@pytest.mark.parametrize(
    "answer", [None, PageError("/debug/mesh: 404")], ids=["no peerd", "an older version"]
)
async def test_a_cluster_that_does_not_answer_blocks_the_step(ask, answer):
    """The command reports such a cluster and does not abort, so `--force` can still take the step."""
    (obstacle,) = await ask(before_signing, {"east": [row("east", new=YESTERDAY)], "west": answer}, key=NEW)
    assert (obstacle.cluster, obstacle.level) == ("west", Level.UNKNOWN)


def findings(*rows, **certificates):
    """Map the text of each finding in east to its level. East's `/debug/mesh` shows *rows*."""
    fields = overview("east")["certificates"] | certificates
    shows = replica("east", "west", overview=overview("east", certificates=fields), mesh=list(rows))
    (line,) = check(mesh(cluster("east", "west", replicas=(shows,))))
    return {each.message: each.severity for each in line.findings}


def test_the_check_says_nothing_of_a_rotation_while_there_is_one_root():
    assert findings(row("east"), row("west")) == {}


@pytest.mark.parametrize(
    ("west", "level", "text"),
    [
        (row("west"), Level.WARNING, "west: does not trust the root 'CN=new'"),
        (row("west", new=TODAY), Level.INFO, "west: its workloads may not have the root 'CN=new' until"),
        (row("west", new=YESTERDAY, heard=False), Level.UNKNOWN, "west: unknown since 2025-12-22 10:00:00"),
        (row("west") | {"trust": None}, Level.UNKNOWN, "west: does not say which roots it has"),
        (row("west", new=YESTERDAY), Level.INFO, "CN=new: new, and all clusters have it: change the issuers"),
    ],
    ids=["lacks it", "new there", "not heard", "an older version", "ready"],
)
@pytest.mark.provokes("RotationBlocked")
def test_the_check_names_who_blocks_the_next_issuers(west, level, text):
    levels = findings(row("east", new=YESTERDAY), west)
    assert {each for message, each in levels.items() if message.startswith(text)} == {level}, levels
    assert max(levels.values()) == level


@pytest.mark.provokes("RotationBreaksCalls")
def test_the_check_fails_while_somebody_refuses_certificates():
    levels = findings(row("east", NEW, new=YESTERDAY, changed=TODAY), row("west"))
    assert levels["west: does not trust the root 'CN=new'"] == Level.ERROR
    assert levels["CN=old: west signs under it"] == Level.INFO


def test_the_check_names_programs_with_older_certificates():
    outdated = [{"holder": "istio-system/ztunnel-a", "certificates": 3, "until": TODAY}]
    rows = [row(name, NEW, new=YESTERDAY, changed=TODAY) for name in ("east", "west")]
    text = "istio-system/ztunnel-a of east has 3 certificates from before the last step"
    assert findings(*rows, outdated=outdated)[text] == Level.INFO
    assert findings(row("east"), row("west"), outdated=outdated) == {}, "nothing is being replaced"
