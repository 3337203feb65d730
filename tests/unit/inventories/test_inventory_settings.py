"""The file of `--inventories`."""

import pytest

from peerd.cli.config import resolve
from peerd.inventories.choose import choose_inventories
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError

EC2 = "ec2: {region: eu-west-1, tags: {mesh: east}}"
SHOP = "namespaces: {shop: [legacy]}"


def read(path):
    return choose_inventories(ServeConfig(source="kube", state_dir="state", inventories=str(path)))


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "is not a mapping"),
        ("- vms", "is not a mapping"),
        ("inventories: {}\nvms: {}", "has vms next to inventories; remove it, or indent"),
        (f"vms: {{{EC2}, namespaces: [shop]}}", "with a list of service accounts for each"),
        (f"vms: {{ec2: {{region: eu-west-1a, tags: {{a: b}}}}, {SHOP}}}", "without a zone's letter"),
        (f"vms: {{ec2: {{seconds: 30s}}, {SHOP}}}", "without a unit"),
        ("vms: {", "correct the file"),
        (f"My VMs: {{{EC2}, {SHOP}}}", "My VMs: is not a name"),
        (f"vms: {{{EC2}}}", "vms: .*missing required field `namespaces`"),
        (f"vms: {{{SHOP}}}", "vms: needs exactly one of"),
        (f"vms: {{{EC2}, source: 'dir:/', {SHOP}}}", "vms: needs exactly one of"),
        (f"vms: {{{EC2}, {SHOP}, {SHOP}}}", "has namespaces twice"),
        (f"vms: {{{EC2}, namespaces: {{shop: []}}}}", "namespaces.shop: has no service account"),
        (f"vms: {{{EC2}, namespaces: {{shop: ['*']}}}}", r"namespaces.shop: \*: is not the name"),
        (f"vms: {{{EC2}, namespaces: {{istio-system: [a]}}}}", "is the system namespace"),
        (f"vms: {{ec2: {{region: eu-west-1, tags: {{}}}}, {SHOP}}}", "ec2.tags"),
        (f"vms: {{ec2: {{region: eu-west-1, tags: {{mesh: true}}}}, {SHOP}}}", "ec2.tags.*in quotes"),
        (f"vms: {{ec2: {{region: Ireland, tags: {{a: b}}}}, {SHOP}}}", "region Ireland: is not a region"),
        (f"vms: {{ec2: {{region: eu-west-1, tags: {{a: b}}, secs: 1}}, {SHOP}}}", "unknown field `secs`"),
        (f"vms: {{ecs: {{region: eu-west-1, tags: {{a: b}}}}, {SHOP}}}", "missing required field `cluster`"),
        (
            f"vms: {{source: 'plugin:missing', {SHOP}}}",
            "vms: source plugin:missing: there is no such plug-in",
        ),
        (f"vms: {{source: kube, {SHOP}}}", "is not an inventory"),
    ],
)
def test_a_mistake_is_named(tmp_path, text, message):
    (tmp_path / "file").write_text(text)
    with pytest.raises(ConfigError, match=f"^--inventories.*{message}"):
        read(tmp_path / "file")


@pytest.mark.parametrize("first_line", ["", "inventories:"])
def test_a_file_is_read_as_people_save_it(tmp_path, first_line):
    (tmp_path / "file").write_text(f"{first_line}\r\n vms:\r\n  source: dir:~\r\n  {SHOP}\r\n", "utf-16")
    (inventory,) = read(tmp_path / "file")
    assert (inventory.name, inventory.namespaces) == ("vms", {"shop": ("legacy",)})


@pytest.mark.parametrize("source", ["kube,plugin:consul", "kube:config,dir:/"])
def test_kube_with_another_source_points_to_the_file(source):
    with pytest.raises(ConfigError, match="list the others in --inventories"):
        resolve({"source": source, "state_dir": "state"}, {}, None)
