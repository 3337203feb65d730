"""The status of a Service names the true source of its shares and conflicts, in both modes."""

from functools import partial

import pytest

from peerd.model.keys import DISTRIBUTION
from peerd.model.mode import RunMode
from peerd.model.routing import Reason
from peerd.status.service_conditions import CONFLICT, ROUTED, service_conditions
from tests.support.builders import kube_objects
from tests.support.rigs.addon import BY_RULE, IN_MESH, ORDINARY, Addon
from tests.support.rigs.clusters import put
from tests.support.rigs.routing import SERVICE, Mesh, notes, reviews

NEAR = {DISTRIBUTION.name: "PreferClose"}
KEY = f"shop/{ORDINARY}"
in_both_modes = pytest.mark.parametrize("mode", [RunMode.ADDON, RunMode.STANDALONE])


def mesh_with(mode, *, ours=None, theirs=None, of_namespace=None):
    shop = kube_objects.kube_object("Namespace", "shop", labels=IN_MESH, annotations=of_namespace)
    east = put("Namespace", shop), *reviews("east", BY_RULE, annotations=ours)
    options = {"objects": partial(reviews, labels=BY_RULE, annotations=theirs), "only_asked_names": True}
    return Addon(*east, **options) if mode.has_istiod else Mesh(east, mode=mode, **options)


def message(mesh, kind):
    problems = [each for each in mesh.east.diagnostics.values() if each.object == SERVICE]
    conditions = service_conditions("east", [mesh.east.federation[KEY]], problems)
    return next(each.message for each in conditions if each.type == kind)


@in_both_modes
def test_each_steering_annotation_is_named_with_its_object(mode):
    mesh = mesh_with(
        mode, ours=notes(min_ready="1", weights="?"), of_namespace=notes(weights="east=1,west=1")
    )
    source = (
        "peering.peerd.io/weights on Namespace shop and peering.peerd.io/min-ready on Service shop/reviews"
    )
    assert source in message(mesh, ROUTED)
    assert mesh.east.world.served_names.get(KEY).steered_with == source


@in_both_modes
def test_a_conflict_invents_no_distribution_and_no_winner(mode):
    text = message(mesh_with(mode, theirs=NEAR), CONFLICT)
    assert "no traffic distribution in cluster east" in text
    assert ("PreferNetwork" in text, "oldest one wins" in text) == (False, False)


@pytest.mark.parametrize("weights", ["east=90,west=10", "east=50,west=50"])
def test_a_distribution_that_overrides_weights_is_the_reason(weights):
    mesh = mesh_with(RunMode.ADDON, ours=NEAR | notes(weights=weights), theirs=NEAR)
    reasons = {to.cluster: to.call_share.reason for to in mesh.east.federation[KEY].unusual}
    assert (mesh.percent(), reasons["west"]) == ({"east": 100}, Reason.FARTHER)
    assert "traffic distribution" in message(mesh, ROUTED)
