"""How many Python objects derivation keeps for a Service that nobody shares."""

import gc
import sys
from types import FunctionType

import msgspec

from peerd.model import keys
from peerd.model.mesh import Settings
from peerd.model.mode import RunMode
from peerd.modes import new_world
from tests.support.builders import kube_objects
from tests.support.rigs.bare_istiod.objects import with_slice
from tests.support.rigs.clusters import namespace, put
from tests.support.rigs.worlds import finish


def application(number, *, ready=True):
    """Return a Service, five Pods and their slice. They share no strings, as if an API server sent them."""
    name = f"app-{number}"
    pods = [kube_objects.pod(f"{name}-{n}", name, f"10.{n}.0.{number + 1}", ready=ready) for n in range(5)]
    trees = with_slice(kube_objects.service(name, clusterIP=f"10.96.0.{number + 1}"), *pods)
    trees[-1]["metadata"]["labels"][keys.SLICE_MANAGED_BY] = "endpointslice-controller.k8s.io"
    return [put(tree["kind"], tree) for tree in msgspec.json.decode(msgspec.json.encode(trees))]


def world_of(services):
    world = new_world(Settings(mode=RunMode.ADDON))
    world.apply([namespace("shop"), *(change for n in range(services) for change in application(n))])
    finish(world)
    return world


def count_objects(world):
    seen, waiting = {id(world.inputs)}, [world.engine]  # the caches of the inputs have a limit
    while waiting:
        each = waiting.pop()
        if id(each) not in seen and not isinstance(each, (type, FunctionType)):
            seen.add(id(each))
            if isinstance(each, msgspec.Struct):
                waiting += msgspec.structs.astuple(each)
            else:
                waiting += (*each, *each.values()) if isinstance(each, dict) else gc.get_referents(each)
    return len(seen)


def test_a_service_of_five_pods_keeps_few_objects():
    assert 50 < (count_objects(world_of(40)) - count_objects(world_of(20))) / 20 < 135


def test_the_readiness_of_pods_in_a_slice_causes_no_work():
    world = world_of(1)
    before = world.transformations
    world.apply(application(0, ready=False)[-1:])
    finish(world)
    assert world.transformations == before


def test_a_change_is_freed_before_the_rest_of_its_batch_is_read():
    world, first = world_of(0), namespace("first")
    references = sys.getrefcount(first)
    world.apply([first, *(change for n in range(20) for change in application(n))])
    world.work(lambda: bool(world.inputs.pods.values))
    assert len(world.inputs.pods.values) < 100
    assert sys.getrefcount(first) == references
