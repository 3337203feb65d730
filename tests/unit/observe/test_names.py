"""`/debug/names` fits on one page for a typical mesh, and is split into pages for a large one."""

import msgspec

from peerd import limits
from peerd.model.federation import ServedName, ServingCluster
from peerd.observe.names import names_page


class Names:
    def __init__(self):
        self.by_key = {
            f"shop/s{i}.shop.mesh.internal": ServedName(
                f"s{i}",
                "shop",
                f"s{i}.shop.mesh.internal",
                (ServingCluster("east", "", 2), ServingCluster("west", "istio-system/west", None, True)),
                "",
            )
            for i in range(10)
        }

    def keys(self):
        return sorted(self.by_key)

    def get(self, key):
        return self.by_key.get(key)


def test_a_small_mesh_is_one_page():
    page = names_page(Names(), {})
    assert (page["total"], page["next"], len(page["names"])) == (10, "", 10)
    usual = {"share": 100, "reason": "serving", "percent": None, "rules": [], "text": ""}
    assert msgspec.json.decode(msgspec.json.encode(page["names"][3])) == {
        "exported_to": None,
        "name": "s3",
        "namespace": "shop",
        "host": "s3.shop.mesh.internal",
        "clusters": [
            {"cluster": "east", "gateway": "", "healthy": 2, "stale": False, **usual},
            {"cluster": "west", "gateway": "istio-system/west", "healthy": None, "stale": True, **usual},
        ],
        "conflict": "",
        "effect": "none",
        "steered_by": "",
        "steered_with": "",
        "differences": [],
        "not_compared": [],
        "trouble": None,
        "subsets": {},
    }


def test_a_large_mesh_comes_in_pages_without_gaps(monkeypatch):
    """Each name takes three entries: one for itself and one per cluster. So four names fill a page."""
    monkeypatch.setattr(limits, "NAMES_PAGE", limits.NAMES_PAGE._replace(value=12))
    names, seen, after = Names(), [], ""
    sizes = []
    while True:
        page = names_page(names, {"after": after})
        assert page["total"] == 10
        seen += [name.name for name in page["names"]]
        sizes.append(len(page["names"]))
        after = page["next"]
        if not after:
            break
    assert sizes == [4, 4, 2]
    assert seen == [f"s{i}" for i in range(10)]


def test_a_search_finds_parts_of_names_in_any_case():
    page = names_page(Names(), {"search": "SHOP/S7"})
    assert (page["total"], [name.name for name in page["names"]]) == (1, ["s7"])


def test_names_can_be_filtered_by_link_and_searched_in_pages(monkeypatch):
    """Unlinking needs the names that one cluster serves, and they may be only a few among very many."""
    names = Names()
    gateway = next(each.gateway for each in names.get(names.keys()[0]).clusters if each.gateway)
    assert len(names_page(names, {"gateway": gateway})["names"]) == 10
    assert names_page(names, {"gateway": "istio-system/other"})["names"] == []
    monkeypatch.setattr(limits, "PAGE_NAMES", limits.PAGE_NAMES._replace(value=12))
    page = names_page(names, {"gateway": "istio-system/other"})
    assert (page["names"], page["next"]) == ([], names.keys()[3])
