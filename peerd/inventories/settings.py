"""The file that `--inventories` names: what each inventory reads, and where it may write."""

import re
from pathlib import Path
from typing import Annotated

import msgspec

from peerd.files import read_file
from peerd.model import forms
from peerd.model.documents import UnreadableFileError, read_settings, without_duplicates
from peerd.model.forms import ConfigError, Form
from peerd.model.record import Record

_FLAG = "--inventories"
_CHART_KEY = "inventories"
_EXAMPLE = "see the example in docs/optional/inventories.md"
_NAME = Form(forms.NAMESPACE.pattern, "is not a name", "use lower-case letters, digits and hyphens", 63)
_REGION = Form(
    r"[a-z]+(-[a-z0-9]+)+(?<!\d[a-z])",
    "is not a region of AWS",
    "write it like eu-west-1, without a zone's letter",
    63,
)
_FIXES = {  # by a pattern for msgspec's error; the first match counts
    r"^Expected `str`, got `(int|float|bool)`": 'write it in quotes: "…"',
    r"namespaces\b": "write namespaces: {shop: [web, billing]}, with a list of service accounts for each",
    r"\.tags\b": "write tags: {mesh: east}",
    r"\.seconds`": "write a number from 1 to 300, without a unit",
    r"^Expected `bool`": "write true or false, without quotes",
}

Namespaces = dict[str, tuple[str, ...]]
"""The namespaces of an inventory, each with the service accounts that its workloads may have there."""


class Aws(Record, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Which instances or tasks to read. They must have all of `tags`."""

    region: str
    tags: Annotated[dict[str, str], msgspec.Meta(min_length=1)]
    ztunnel: bool = True
    seconds: Annotated[int, msgspec.Meta(ge=1, le=300)] = 15
    profile: str = ""
    endpoint: str = ""


class Ecs(Aws, frozen=True, kw_only=True):
    """The tasks of one ECS cluster."""

    cluster: Annotated[str, msgspec.Meta(min_length=1)]
    require_healthy: bool = msgspec.field(name="requireHealthy", default=False)


class InventorySettings(Record, frozen=True, forbid_unknown_fields=True):
    """One inventory. Exactly one of `source`, `ec2` and `ecs` is set."""

    namespaces: Annotated[Namespaces, msgspec.Meta(min_length=1)]
    source: str = ""
    ec2: Aws | None = None
    ecs: Ecs | None = None


_FIELDS = "an inventory has the fields {}; ec2 has {}; ecs has {}".format(
    *(", ".join(each.__struct_encode_fields__) for each in (InventorySettings, Aws, Ecs))
)


def place_of(name: str) -> str:
    """Return the beginning of a ConfigError about the inventory *name*."""
    return f"{_FLAG}: {name}"


def read_inventories(path: Path, system_namespace: str) -> dict[str, InventorySettings]:
    """Return the inventories by name. Raises ConfigError."""
    try:
        tree = without_duplicates(read_settings(read_file(path)))
    except OSError as error:
        raise ConfigError(
            _FLAG, str(path), f"cannot be read: {error.strerror}", "name a YAML file"
        ) from error
    except UnreadableFileError as error:
        raise ConfigError(_FLAG, str(path), str(error), "correct the file") from error
    if not isinstance(tree, dict):
        raise ConfigError(_FLAG, str(path), "is not a mapping of names to inventories", _EXAMPLE)
    below = tree.get(_CHART_KEY)
    if isinstance(below, dict) and "namespaces" not in below:  # otherwise an inventory has that name
        if others := [str(key) for key in tree if key != _CHART_KEY]:
            fix = f"remove it, or indent it below `{_CHART_KEY}:` if it is an inventory"
            raise ConfigError(_FLAG, str(path), f"has {others[0]} next to {_CHART_KEY}", fix)
        tree = below
    return {
        forms.check(_NAME, f"{_FLAG}:", str(name)): _read(place_of(name), value, system_namespace)
        for name, value in tree.items()
    }


def _read(place: str, tree: object, system_namespace: str) -> InventorySettings:
    try:
        settings = msgspec.convert(tree, InventorySettings)
    except msgspec.ValidationError as error:
        fix = next((fix for pattern, fix in _FIXES.items() if re.search(pattern, str(error))), _FIELDS)
        raise ConfigError(place, "", str(error).replace("`$.", "`"), fix) from error
    if sum(map(bool, (settings.source, settings.ec2, settings.ecs))) != 1:
        raise ConfigError(place, "", "needs exactly one of ec2, ecs and source", _EXAMPLE)
    aws = settings.ec2 or settings.ecs
    for namespace, accounts in settings.namespaces.items():
        forms.check(forms.NAMESPACE, f"{place}: namespaces:", namespace)
        if namespace == system_namespace:
            problem = "is the system namespace, whose entries may claim any name"
            raise ConfigError(f"{place}: namespaces:", namespace, problem, "give the inventory another one")
        for account in accounts:
            forms.check(forms.OBJECT, f"{place}: namespaces.{namespace}:", account)
        if aws is not None and aws.ztunnel and not accounts:
            fix = "list the accounts that tags may choose, or set ztunnel: false"
            raise ConfigError(f"{place}: namespaces.{namespace}", "", "has no service account", fix)
    if aws is not None:
        forms.check(_REGION, f"{place}: region", aws.region)
        if aws.endpoint:
            forms.check(forms.URL, f"{place}: endpoint", aws.endpoint)
    return settings
