"""Generated errors in peerd: a guard is dropped, a transition gets a wrong state, or a timer is removed.

A mutant is one such error in one module. Call `install` before any module of peerd is imported. The module is
then imported with the error.
"""

import ast
import importlib.util
import sys
from dataclasses import dataclass
from functools import cache
from importlib.abc import Loader, MetaPathFinder
from pathlib import Path

ROOT = Path(__file__).parents[2]
ROOMS = ("peerd/xds/core", "peerd/peering")
FILES = ("peerd/peering/core/steady.py", "peerd/xds/withholding.py", "peerd/xds/window.py")
LEFT_OUT = ("debug.py", "errors.py", "__init__.py")  # debug pages, and modules that only define types

GUARD, STATE, TIMER = "guard dropped", "next state swapped", "timer removed"

_LEAVES = (ast.Return, ast.Raise, ast.Continue, ast.Break)
_NEVER = 1e9  # seconds
_TAKES_STATES = {"move", "fire", "_set_freshness"}  # functions that take a state or an event
_TELLS_WHEN = {"wait", "next_due"}  # functions that return when to check again


@dataclass(frozen=True)
class Mutant:
    """`path` is relative to the repository. `number` is the index among the file's possible mutations."""

    path: str
    number: int
    kind: str
    line: int
    what: str

    @property
    def id(self):
        return f"{self.path}#{self.number}"

    @property
    def name(self):
        return f"{self.path}:{self.line} {self.kind}: {self.what}"

    @property
    def place(self):
        """The mutant's name without its line number, because line numbers change."""
        return f"{self.path} {self.kind}: {self.what}"


def population():
    """Return all mutants, ordered by file and line."""
    paths = [path for room in ROOMS for path in sorted((ROOT / room).glob("*.py"))]
    paths = [path for path in paths if path.name not in LEFT_OUT] + [ROOT / each for each in FILES]
    mutants = []
    for path in paths:
        tree = ast.parse(path.read_text())
        relative = str(path.relative_to(ROOT))
        for number, place in enumerate(_places(tree)):
            mutants.append(Mutant(relative, number, place.kind, place.line, place.what))
    return mutants


def mutated(mutant):
    tree = ast.parse((ROOT / mutant.path).read_text())
    places = list(_places(tree))
    places[mutant.number].apply()
    return ast.fix_missing_locations(tree)


def install(mutant):
    """Make later imports of the mutant's module load the mutated code."""
    module = mutant.path.removesuffix(".py").replace("/", ".")
    assert module not in sys.modules, f"{module} was imported already"
    code = compile(mutated(mutant), str(ROOT / mutant.path), "exec")
    sys.meta_path.insert(0, _Finder(module, code))


class _Finder(MetaPathFinder, Loader):
    def __init__(self, module, code):
        self._module = module
        self._code = code

    def find_spec(self, fullname, _path, _target=None):
        return importlib.util.spec_from_loader(fullname, self) if fullname == self._module else None

    def exec_module(self, module):
        exec(self._code, module.__dict__)


class _Place:
    """A place in a syntax tree. `apply` adds the error by setting attribute *name* of *node* to *value*."""

    def __init__(self, kind, what, node, name, value):
        self.kind = kind
        self.line = node.lineno
        self.what = " ".join(what.split())[:100]
        self._change = node, name, value

    def apply(self):
        setattr(*self._change)


def _places(tree):
    states = _states(tree)
    for node in ast.walk(tree):
        if isinstance(node, ast.If) and not node.orelse and isinstance(node.body[-1], _LEAVES):
            what = f"if {ast.unparse(node.test)}: {ast.unparse(node.body[-1])}"
            yield _Place(GUARD, what, node, "test", ast.Constant(False))  # the guard never fires
        yield from _state_places(node, states)
        yield from _timer_places(node)


@cache
def _states_of(source):
    return _states(ast.parse(source.read_text()))


def _states(tree):
    """Return the members of each enum that a module defines or imports, keyed by the enum's local name."""
    states = {}
    for node in tree.body:
        if isinstance(node, ast.ClassDef) and any("Enum" in ast.unparse(base) for base in node.bases):
            states[node.name] = [
                each.targets[0].id
                for each in node.body
                if isinstance(each, ast.Assign) and isinstance(each.targets[0], ast.Name)
            ]
        elif isinstance(node, ast.ImportFrom) and (node.module or "").startswith("peerd."):
            source = ROOT / f"{(node.module or '').replace('.', '/')}.py"
            if source.exists():
                known = _states_of(source)
                states |= {each.name: known[each.name] for each in node.names if each.name in known}
        elif isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Tuple):
            names, values = node.targets[0].elts, node.value
            if isinstance(values, ast.Tuple):
                for name, value in zip(names, values.elts, strict=False):
                    if isinstance(name, ast.Name) and isinstance(value, ast.Name) and value.id in states:
                        states[name.id] = states[value.id]
    return states


def _state_places(node, states):
    values = []
    if isinstance(node, (ast.Assign, ast.AnnAssign)) and isinstance(node.value, ast.Dict):
        values = [value for value in node.value.values if value is not None]
    elif isinstance(node, (ast.Assign, ast.Return)) and node.value is not None:
        values = [node.value]
    elif isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] in _TAKES_STATES:
        values = list(node.args)
    for value in values:
        for each in (value.body, value.orelse) if isinstance(value, ast.IfExp) else (value,):
            if isinstance(each, ast.Attribute) and isinstance(each.value, ast.Name):
                members = states.get(each.value.id, [])
                if each.attr in members and len(members) > 1:
                    other = members[(members.index(each.attr) + 1) % len(members)]
                    yield _Place(STATE, f"{ast.unparse(each)} is {other}", each, "attr", other)


def _timer_places(node):
    """Yield waits and deadlines. The mutant makes each of them infinite."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args:
        zero = isinstance(node.args[0], ast.Constant) and node.args[0].value == 0
        never = {"call_later": _NEVER, "call_at": _NEVER, "sleep": _NEVER, "timeout": None}
        if node.func.attr in never and (not zero or node.func.attr == "timeout"):
            args = [ast.Constant(never[node.func.attr]), *node.args[1:]]
            yield _Place(TIMER, ast.unparse(node), node, "args", args)
    elif isinstance(node, ast.FunctionDef) and node.name in _TELLS_WHEN:
        for each in ast.walk(node):
            if isinstance(each, ast.Return):
                never = ast.Constant(_NEVER if node.name == "wait" else None)
                yield _Place(TIMER, ast.unparse(each), each, "value", never)
    elif isinstance(node, ast.Assign) and ast.unparse(node).startswith("self.wake_at = until"):
        yield _Place(TIMER, ast.unparse(node), node, "value", ast.Constant(None))
