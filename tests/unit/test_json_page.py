"""docs/reference/json.md has each field that the commands print, with its type, and no other."""

import re

import pytest
from msgspec import inspect

from peerd.operate.check.status_json import MeshStatus
from peerd.operate.plan.preview import PlanPreview
from peerd.operate.shared_services import ServiceList
from tests.support.rigs.documented import ROOT


def fields(struct, path=""):
    for field in struct.fields:
        if isinstance(item := getattr(field.type, "item_type", None), inspect.StructType):
            yield from fields(item, f"{path}{field.encode_name}[].")
        else:
            yield f"{path}{field.encode_name}", type_of(field.type)


def type_of(kind):
    if isinstance(kind, inspect.UnionType):
        return f"{type_of(kind.types[0])} or null"
    words = {inspect.StrType: "string", inspect.BoolType: "boolean", inspect.StructType: "object"}
    return words.get(type(kind), "list of strings" if hasattr(kind, "item_type") else "number")


@pytest.mark.parametrize(
    ("heading", "record"), [("Status", MeshStatus), ("Shared Services", ServiceList), ("Plans", PlanPreview)]
)
def test_the_tables_have_all_fields(heading, record):
    page = (ROOT / "docs/reference/json.md").read_text("utf-8")
    section = page.partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    rows = re.findall(r"(?m)^\| `(.+?)` \| (.+?) \|", section.replace("…", "clusters[].services[]"))
    assert [(name, kind.replace(",", "")) for name, kind in rows] == list(fields(inspect.type_info(record)))
