"""Shows the collections of derivation with their inputs, and which of them one change touches.

    python -m tests.support.graph           # all collections of mode addon, in the order of derivation
    python -m tests.support.graph CHANGE    # those whose records a change alters, with the keys

For any other change, write `with traced(cluster.world.engine):` around it in a test, and run `pytest -s`.

The engine learns of a look-up only when a function makes it. So an input is missing here if no object of
the example leads a function to it.
"""

import argparse
from collections import defaultdict
from contextlib import contextmanager

from peerd.derive.incremental.steps import Gradual
from tests.support.rigs.addon import BY_RULE, mesh_of, ours
from tests.support.rigs.routing import FAILING, notes, pods, scale

CHANGES = {
    "own-pod": lambda mesh: mesh.east.apply(pods("east", 3)),
    "peer-pod": lambda mesh: scale(mesh, "west", 3),
    "peer-down": lambda mesh: mesh.probed("west", FAILING),
    "link-address": lambda mesh: mesh.link("west", "198.51.100.21"),
    "steering": lambda mesh: mesh.east.apply([ours(BY_RULE, annotations=notes(failover="north"))]),
}
_SHOWN_KEYS = 3


def inputs_of(engine):
    """Return the collections that each one reads."""
    inputs = {each: [] for each in engine._collections}
    for source in inputs:
        listeners = (getattr(each, "__self__", None) for each in source._listeners)
        own = [source.replaced] if isinstance(source, Gradual) else []
        joined = (each for each, _keys in source._joined)
        for reader in {*source._same_key, *joined, *source._edges, *listeners, *own} & inputs.keys():
            inputs[reader].append(source)
    return inputs


def show(collection, inputs):
    """Print its name and kind, the module of its function, and *inputs*."""
    functions = (getattr(each, "func", each) for each in vars(collection).values() if callable(each))
    modules = [each.__module__ for each in functions if _is_of_a_rule(str(each.__module__))]
    print(f"{collection.name} ({', '.join([type(collection).__name__, *modules[:1]])})")
    if inputs:
        print("    from:", "; ".join(each.name for each in inputs))


def _is_of_a_rule(module):
    return module.startswith("peerd.") and ".incremental." not in module


@contextmanager
def traced(engine):
    """Print the collections whose records change in the block, each with its inputs that changed too."""
    changed = defaultdict(dict)
    listeners = {
        each: lambda key, _old, _new, each=each: changed[each].setdefault(key) for each in engine._collections
    }
    for collection, listener in listeners.items():
        collection.listen(listener)
    try:
        yield
    finally:
        for collection, listener in listeners.items():
            collection._listeners.remove(listener)
    for collection, inputs in inputs_of(engine).items():
        if keys := list(changed.get(collection, ())):
            show(collection, [each for each in inputs if each in changed])
            more = [f"{len(keys) - _SHOWN_KEYS} more"] if len(keys) > _SHOWN_KEYS else []
            print("    keys:", "; ".join([*(f"{key!r:.100}" for key in keys[:_SHOWN_KEYS]), *more]))
    print(f"{len(changed)} of {len(listeners)} collections changed")


def main(arguments=None):
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("change", nargs="?", choices=CHANGES)
    name = parser.parse_args(arguments).change
    mesh = mesh_of(ours(), *pods("east"))
    if name:
        with traced(mesh.east.world.engine):
            CHANGES[name](mesh)
        return
    for change in CHANGES.values():  # each leads to further look-ups
        change(mesh)
    for collection, inputs in inputs_of(mesh.east.world.engine).items():
        show(collection, inputs)


if __name__ == "__main__":
    main()
