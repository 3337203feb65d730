"""A first sync brings a good result of probes for each peer. That must not derive its services again."""

from tests.support.rigs.clusters import pod, service
from tests.support.rigs.routing import FAILING, GOOD, Mesh
from tests.unit.derive.builders import GLOBAL


def runs_for_first_result(health, names):
    def objects(_cluster):
        for number in range(names):
            yield service(f"s{number}", GLOBAL)
            yield pod(f"s{number}", f"s{number}", f"10.1.0.{number + 1}")

    mesh = Mesh(objects=objects)
    mesh.results("west", None)
    before = mesh.east.world.transformations
    mesh.probed("west", health)
    return mesh.east.world.transformations - before


def test_only_a_bad_result_costs_more_with_more_names():
    assert runs_for_first_result(GOOD, 10) == runs_for_first_result(GOOD, 1)
    assert runs_for_first_result(FAILING, 10) > runs_for_first_result(FAILING, 1)
