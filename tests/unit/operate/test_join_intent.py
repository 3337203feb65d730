"""`join` makes no link and no downgrade that its command does not ask for."""

import itertools
import re
from pathlib import Path

import pytest

from peerd import __version__
from peerd.model.versions import numbers
from tests.support.fakes.running_istio import Meshes, root_pem
from tests.support.wording import says
from tests.unit.operate.joining import JOIN, apart, refusal, steps, succeed

FIRST = "--image peerd:1"
STAR = "join --contexts hub,one,two"
THIS, NEXT = __version__, f"{numbers(__version__)[0]}.{numbers(__version__)[1] + 1}.0"


@pytest.fixture
def meshes(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Meshes(monkeypatch)


def links(cluster):
    return {name for _, name in cluster.api.objects("Gateway")} - {"peering"}


def tag(cluster):
    return cluster.releases["peerd"]["image"]["tag"]


def star(meshes):
    """Return the two spokes of a hub. Each cluster has its own root."""
    _, one, two = apart(meshes, "hub", "one", "two")
    for spoke in ("one", "two"):
        succeed(meshes, f"join --contexts hub,{spoke} {FIRST}")
    return one, two


@pytest.mark.parametrize(
    "change", ["--image peerd:2 --yes", "--local-hop", "--node-ports hub", "--values file"]
)
def test_a_change_of_all_clusters_links_no_spokes_even_if_it_is_repeated(meshes, change):
    one, two = star(meshes)
    Path("file").write_text("peerd: {replicas: 3}")
    assert "one: has NO LINK to two" in succeed(meshes, f"{STAR} {change}")
    assert says(succeed(meshes, f"{STAR} {change}"), "join.nothing-to-do")
    assert (links(one), links(two), one.trusted) == ({"hub"}, {"hub"}, root_pem("one", "hub"))


@pytest.mark.parametrize("again", ["", " --image peerd:2"])
def test_an_interrupted_upgrade_is_finished_without_a_new_link(meshes, again):
    one, two = star(meshes)
    for write in itertools.count(2, 4):
        if meshes.run(f"{STAR} --image peerd:2-{write}", fail_at=write).exit_code == 0:
            break
        succeed(meshes, STAR + (again and f"{again}-{write}"))
        assert links(one) == links(two) == {"hub"}, write
    assert write > 10


@pytest.mark.parametrize(
    "line",
    [
        STAR,
        "join --contexts one,two",
        "join --contexts one,two --image peerd:2",
        f"{STAR} --image peerd:3 --link-joined",
    ],
)
def test_joined_clusters_can_still_be_linked_also_after_an_interruption(meshes, line):
    one, two = star(meshes)
    succeed(meshes, f"{STAR} --image peerd:2")
    assert meshes.run(line, fail_at=2).exit_code
    succeed(meshes, line)
    assert (links(one), links(two)) == ({"hub", "two"}, {"hub", "one"})


def test_repeating_the_run_that_added_a_cluster_links_no_spokes_although_it_has_no_flag(meshes):
    one, _ = star(meshes)
    apart(meshes, "north")
    for _ in range(2):
        succeed(meshes, f"{STAR},north")
    assert links(one) == {"hub", "north"}


def test_the_note_names_a_command_that_links_and_the_flag_keeps_a_run_without_changes_from_it(meshes):
    one, _ = star(meshes)
    assert says(succeed(meshes, f"{STAR} {FIRST} --no-link-joined"), "join.nothing-to-do")
    succeed(meshes, re.search("all these links, run `peerd (.*)`", succeed(meshes, f"{STAR} --local-hop"))[1])
    assert links(one) == {"hub", "two"}


def test_an_upgrade_adds_no_way_back_to_a_one_way_link(meshes):
    one, two = star(meshes)
    link = one.get("Gateway", "hub")
    link["metadata"] |= {"name": "two", "labels": {"topology.istio.io/cluster": "two"}}
    one.api.put(link | {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway"})
    for image in ("peerd:2", "peerd:3"):
        succeed(meshes, f"{STAR} --image {image}")
    assert links(two) == {"hub"}


@pytest.mark.parametrize(("flags", "expected"), [("--local-hop", {"west"}), ("--image peerd:2", set())])
def test_clusters_without_peers_are_linked_by_any_run_but_an_upgrade(meshes, flags, expected):
    east, _ = apart(meshes)
    for name in ("east", "west"):
        succeed(meshes, f"join --context {name} {FIRST}")
    for _ in range(2):
        succeed(meshes, f"join --contexts east,west {flags}")
        assert links(east) == expected


def test_a_new_cluster_is_linked_with_the_named_ones_and_told_of_the_others(meshes):
    one, _ = star(meshes)
    north, south = apart(meshes, "north", "south")
    assert "north: gets NO LINK to one, two" in succeed(meshes, f"join --contexts hub,north {FIRST}")
    succeed(meshes, f"{STAR},south {FIRST}")
    assert (links(north), links(south), links(one)) == ({"hub"}, {"hub", "one", "two"}, {"hub", "south"})


@pytest.mark.parametrize(("flag", "has_link"), [("", False), (" --link-joined", True)])
def test_generated_files_for_an_upgrade_have_no_new_link(meshes, flag, has_link):
    for spoke in star(meshes):
        deployment = spoke.get("Deployment", "peerd")
        deployment["spec"]["template"]["spec"]["containers"][0]["image"] = "peerd:1"
        spoke.api.put(deployment)
    succeed(meshes, f"{STAR} --image peerd:2 --generate --dir .{flag}")
    assert ("link to two" in Path("one.sh").read_text().lower()) == has_link


def test_one_printed_command_makes_all_missing_links(meshes):
    four = apart(meshes, *"abcd")
    for pair in ("a,b", "c,d"):
        succeed(meshes, f"join --contexts {pair} {FIRST}")
    (command,) = re.findall("`peerd (join .*)`", succeed(meshes, "join --contexts a,b,c,d --local-hop"))
    assert "NO LINK" not in succeed(meshes, command)
    assert [len(links(each)) for each in four] == [3] * 4


def test_generate_names_each_new_link_and_the_flag_that_leaves_it_out(meshes):
    star(meshes)
    line = f"{STAR} --image peerd:1 --generate --dir ."
    notes = re.findall(r"(\w+): this file \w+ a link to (\w+);.*`(.*)`", succeed(meshes, line))
    assert [note[:2] for note in notes] == [("one", "two"), ("two", "one")]
    succeed(meshes, f"{line} {notes[0][2]}")
    assert "link to two" not in Path("one.sh").read_text().lower()


def test_the_printed_command_makes_a_deleted_link_again(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    east.api.delete("Gateway", east.namespace, "west")
    succeed(meshes, re.search("`peerd (.*)` makes it again", succeed(meshes, JOIN))[1])
    assert (links(east), "deleted" in succeed(meshes, JOIN)) == ({"west"}, False)


def test_a_repeated_join_corrects_the_network_of_a_link(meshes):
    east, _ = apart(meshes)
    succeed(meshes, JOIN)
    link, network = east.get("Gateway", "west"), "topology.istio.io/network"
    link["metadata"]["labels"][network] = "former"
    east.api.put(link | {"apiVersion": "gateway.networking.k8s.io/v1", "kind": "Gateway"})
    succeed(meshes, JOIN)
    assert east.get("Gateway", "west")["metadata"]["labels"][network] == "west-net"


def run_next_release(meshes, *, chart):
    """Return east. It and west run the next release's image, and the chart of release *chart*."""
    east, west, _ = apart(meshes, "east", "west", "north")
    succeed(meshes, f"{JOIN} --image peerd:{NEXT}")
    for cluster in (east, west):
        deployment = cluster.get("Deployment", "peerd")
        deployment["metadata"]["labels"]["helm.sh/chart"] = f"peerd-{chart}"
        cluster.api.put(deployment)
    return east


@pytest.mark.parametrize("chart", [THIS, NEXT])
@pytest.mark.parametrize("more", [",north --set-istiod-flags", " --local-hop"])
def test_an_older_image_with_another_change_needs_the_flag(meshes, chart, more):
    east = run_next_release(meshes, chart=chart)
    line = f"join --contexts east,west{more} --image peerd:{THIS}"
    assert says(refusal(meshes, line), "join.downgrade", NEXT)
    succeed(meshes, f"{line} --downgrade")
    assert tag(east) == THIS


@pytest.mark.parametrize("chart", [THIS, NEXT])
def test_an_older_image_alone_rolls_back_and_says_so(meshes, chart):
    east = run_next_release(meshes, chart=chart)
    output = succeed(meshes, f"join --contexts east,west --image peerd:{THIS} --yes")
    assert (steps(output)[0], tag(east)) == ("Downgrade peerd", THIS)
    assert f"GOES BACK from peerd {NEXT}" in output


def test_an_older_command_says_so_and_installs_no_older_chart_for_another_image(meshes):
    east = run_next_release(meshes, chart=NEXT)
    assert "DOWNGRADE" in refusal(meshes, "join --contexts east,west --image peerd:latest")
    assert says(refusal(meshes, "join --contexts east,west --local-hop"), "join.use-newer-command", NEXT)
    output = succeed(meshes, f"join --contexts east,west,north --image peerd:{NEXT} --set-istiod-flags")
    assert "THIS COMMAND IS OLDER" in output
    assert east.get("Deployment", "peerd")["metadata"]["labels"]["helm.sh/chart"] == f"peerd-{NEXT}"


@pytest.mark.parametrize(
    ("running", "named", "then"),
    [("b7", "a3", "b7"), (f"{THIS}-2", THIS, f"{THIS}-2"), (THIS, NEXT, NEXT)],
)
@pytest.mark.parametrize("fail_at", [None, 12])
def test_adding_a_cluster_changes_the_others_image_only_for_a_newer_one(
    meshes, running, named, then, fail_at
):
    east, _, north = apart(meshes, "east", "west", "north")
    succeed(meshes, f"{JOIN} --image peerd:{running}")
    line = f"join --contexts east,west,north --image peerd:{named} --set-istiod-flags"
    if fail_at:
        assert meshes.run(line, fail_at=fail_at).exit_code
    succeed(meshes, line)
    assert (tag(east), tag(north)) == (then, named)


def test_the_next_lines_have_the_readmes_commands(meshes):
    apart(meshes)
    alone = succeed(meshes, f"join --context east {FIRST}")
    assert f"`peerd join --contexts east,OTHER {FIRST}`" in alone.splitlines()[-2]
    label = "`kubectl --context east --namespace NAMESPACE label service NAME istio.io/global=true`"
    assert label in succeed(meshes, JOIN).splitlines()[-2]
    last = succeed(meshes, "leave --context west --peers east").splitlines()[-1]
    assert last.startswith("Next: `peerd status --contexts east`")
