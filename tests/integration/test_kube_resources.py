"""The table of resources (peerd/kube/resources.py) agrees with a real API server."""

import pytest

from peerd.kube import resources
from peerd.kube.resources import Resource

TABLE = {name: each for name, each in vars(resources).items() if isinstance(each, Resource)}


@pytest.mark.parametrize("name", TABLE)
def test_a_resource_is_served_as_the_table_has_it(api_server, name):
    resource = TABLE[name]
    root = resource.path().rpartition("/")[0]
    served = {each["name"]: each for each in api_server.admin.request("GET", root)["resources"]}
    assert (served[resource.plural]["kind"], served[resource.plural]["namespaced"]) == (
        resource.kind,
        resource.namespaced,
    )


def test_each_resource_is_in_the_table_once():
    assert len({(each.group, each.plural) for each in TABLE.values()}) == len(TABLE)
