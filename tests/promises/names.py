"""The names that users' programs rely on: those that the last release has, and those that the source has now.

`names.json` lists the released ones. After a release, `python -m tests.promises.names` adds its new names of
the kinds in `offered`. Add those of the other kinds, such as the fields of debug pages, from the changelog.
"""

import functools
import json
import re
from pathlib import Path

import click
import yaml

from peerd import limits
from peerd.api.peering.v1 import peering_pb2
from peerd.cli.main import main
from peerd.model.config import SETTINGS
from peerd.model.problems.catalogue import PROBLEMS
from peerd.operate.check import catalogue

ROOT = Path(__file__).parents[2]
CHARTS = ROOT / "manifests" / "charts"
FILE = Path(__file__).with_name("names.json")
RELEASED = json.loads(FILE.read_text())
REMOVED = yaml.safe_load(FILE.with_name("removed.yaml").read_text())


def removed(kind):
    return {name for kinds in REMOVED.values() for name in kinds.get(kind, ())}


def promised(kind):
    """Return the released names of one kind that must still work."""
    return sorted(set(RELEASED[kind]) - removed(kind))


def paths(value, before=""):
    """Return the path of each field, such as `peers.state`. Keys that are type URLs become `<type>`."""
    if isinstance(value, dict):
        for key, inner in value.items():
            name = "<type>" if key.startswith("type.googleapis") else key
            yield before + name
            yield from paths(inner, f"{before}{name}.")
    elif isinstance(value, list):
        for inner in value:
            yield from paths(inner, before)


def _commands(command, path):
    yield path
    for parameter in command.params:
        if isinstance(parameter, click.Argument):
            yield f"{path} ARGUMENT"
            continue
        variables = [parameter.envvar] if isinstance(parameter.envvar, str) else parameter.envvar or ()
        for name in (*parameter.opts, *parameter.secondary_opts):
            yield f"{path} {name}" if parameter.is_flag else f"{path} {name}="
            yield from (f"{path} {name}={choice}" for choice in getattr(parameter.type, "choices", ()))
            yield from (f"{path} {name}=${variable}" for variable in variables)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in {*command.list_commands(context), *_aliases(path)}:
            if inner := command.get_command(context, name):
                yield from _commands(inner, f"{path} {name}")


def _aliases(group):
    """A group does not list its aliases, so look for each released name."""
    found = (re.fullmatch(rf"{group} ([a-z][\w-]*)", name) for name in RELEASED["commands"])
    return [match[1] for match in found if match]


def _settings():
    for setting in SETTINGS:
        yield f"{setting.name}=${setting.variable}"
        yield from (f"{setting.name}={choice}" for choice in setting.choices)


def _schema_paths(schema, root, before):
    if "$ref" in schema:
        schema = functools.reduce(dict.get, schema["$ref"].split("/")[1:], root) | schema
    if "items" in schema:
        yield from _schema_paths(schema["items"], root, before)
    for name, inner in schema.get("properties", {}).items():
        yield before + name
        if isinstance(inner, dict):
            yield from _schema_paths(inner, root, f"{before}{name}.")


def _chart_values():
    for chart in ("peerd", "peering"):
        schema = json.loads((CHARTS / chart / "values.schema.json").read_text())
        yield from _schema_paths(schema, schema, f"{chart}/")
        yield from paths(yaml.safe_load((CHARTS / chart / "values.yaml").read_text()), f"{chart}/")


def _peering_fields():
    for message in peering_pb2.DESCRIPTOR.message_types_by_name.values():
        for field in message.fields:
            repeated = " repeated" if field.is_repeated else ""
            yield f"{message.name}.{field.name} number {field.number} type {field.type}{repeated}"


@functools.cache
def offered():
    """Return today's names of each kind that the source can list."""
    return {
        "alerts": set(re.findall(r"alert: (\w+)", (CHARTS / "peerd/files/alerts.yaml").read_text())),
        "chart_values": set(_chart_values()),
        "checks": set(catalogue.IDS),
        "commands": set(_commands(main, "peerd")),
        "limits": {limit.name for limit in limits.LIMITS},
        "peering_fields": set(_peering_fields()),
        "problems": set(PROBLEMS),
        "settings": set(_settings()),
    }


if __name__ == "__main__":
    names = {kind: promised(kind) for kind in RELEASED} | {
        kind: sorted(now) for kind, now in offered().items()
    }
    FILE.write_text(json.dumps(names, indent=0, sort_keys=True) + "\n")
