"""Generated errors in peerd: a guard, condition or filter is dropped, a state is wrong, or a timer is gone.

A mutant is one such error in one module: one expression is replaced by another. Call `install` before any
module of peerd is imported. The module is then imported with the error.
"""

import ast
import hashlib
import importlib.util
import sys
from collections import Counter, defaultdict
from dataclasses import dataclass
from functools import cache
from importlib.abc import Loader, MetaPathFinder
from pathlib import Path

ROOT = Path(__file__).parents[2]
PROTOCOLS = "protocols"  # the simulation judges these mutants, and unit tests those of the other areas
AREAS = {
    "waypoints": (
        "derive/attachments/*.py", "derive/*/*waypoint*.py", "routing/*waypoint*.py", "addon/waypoints/*.py",
    ),
    "routing": (
        "routing/*.py", "addon/routing/*.py", "addon/reports/*.py", "standalone/hop_routes.py",
        "standalone/nearest_clusters.py", "standalone/ports.py", "standalone/routing.py", "status/*name*.py",
        "status/call_status.py", "status/left_out*.py",
    ),
    "shares": ("addon/subsets/*.py", "addon/local_weights/*.py"),
    "mirrors": ("addon/mirrors/*.py",),
    "policy": ("derive/policy/*.py",),
    "probes": ("probes/*.py",),
    PROTOCOLS: (
        "xds/core/*.py", "peering/*.py", "peering/core/steady.py", "xds/withholding.py", "xds/window.py",
    ),
}  # fmt: skip
"""The files of each area, below peerd. A file belongs to the first area that names it."""
LEFT_OUT = ("debug.py", "errors.py", "__init__.py")  # debug pages, and modules that only define types

GUARD, STATE, TIMER = "guard dropped", "next state swapped", "timer removed"
CONDITION, FILTER = "condition dropped", "filter dropped"

_LEAVES = (ast.Return, ast.Raise, ast.Continue, ast.Break)
_NEVER = 1e9  # seconds
_TAKES_STATES = {"move", "fire", "_set_freshness"}  # functions that take a state or an event
_TELLS_WHEN = {"wait", "next_due"}  # functions that return when to check again


@dataclass(frozen=True)
class Mutant:
    """`path` is relative to the repository. `number` is the index among the file's possible mutations.

    `fingerprint` depends only on the structure of the function around the error. So it outlasts new names,
    new docstrings and moves, and changes with the function's logic.
    """

    area: str
    path: str
    number: int
    kind: str
    line: int
    what: str
    fingerprint: str

    @property
    def id(self):
        return f"{self.path}#{self.number}"

    @property
    def name(self):
        return f"{self.path}:{self.line} {self.kind}: {self.what}"


def population():
    """Return all mutants, ordered by area, file and line."""
    areas = {}
    for area, patterns in AREAS.items():
        for pattern in patterns:
            for path in sorted((ROOT / "peerd").glob(pattern)):
                if path.name not in LEFT_OUT:
                    areas.setdefault(str(path.relative_to(ROOT)), area)
    return [
        each for path, area in areas.items() for each in mutants_of(area, path, (ROOT / path).read_text())
    ]


def mutants_of(area, path, source):
    """Yield the mutants of one file."""
    seen = Counter()
    for number, (owner, place) in enumerate(_places(ast.parse(source), area)):
        shape = _shape(owner)
        seen[shape] += 1
        fingerprint = hashlib.sha256(f"{area} {shape} {seen[shape]}".encode()).hexdigest()[:12]
        yield Mutant(area, path, number, place.kind, place.node.lineno, place.what, fingerprint)


def install(mutant):
    """Make later imports of the mutant's module load the mutated code."""
    _load_changed([mutant], lambda _mutant, _node, place: place.value)


def watch(mutants, reached):
    """Make later imports call `reached(index)` whenever that mutant would change its expression's value.

    The modules behave as usual. A test that never causes this call cannot notice the mutant.
    """

    def noted(index, value, wrong):
        if bool(value) is not wrong if isinstance(wrong, bool) else value is not wrong:
            reached(index)
        return value

    def with_call(mutant, node, place):
        return ast.Call(
            ast.Name("_noted", ast.Load()), [ast.Constant(indexes[mutant]), node, place.value], []
        )

    indexes = {mutant: index for index, mutant in enumerate(mutants)}
    _load_changed(mutants, with_call, _noted=noted)


def _load_changed(mutants, change, **names):
    """Replace each mutant's expression by the result of *change*. The modules also get the global *names*."""
    for path in {mutant.path for mutant in mutants}:
        module = path.removesuffix(".py").replace("/", ".")
        assert module not in sys.modules, f"{module} was imported already"
        own = [mutant for mutant in mutants if mutant.path == path]
        tree = ast.parse((ROOT / path).read_text())
        places = [place for _, place in _places(tree, own[0].area)]
        replacer = _Replacer([(mutant, places[mutant.number]) for mutant in own], change)
        code = compile(ast.fix_missing_locations(replacer.visit(tree)), str(ROOT / path), "exec")
        sys.meta_path.insert(0, _Finder(module, code, names))


class _Replacer(ast.NodeTransformer):
    def __init__(self, places, change):
        self._places = defaultdict(list)
        for mutant, place in places:
            self._places[place.node].append((mutant, place))
        self._change = change

    def visit(self, node):
        changed = self.generic_visit(node)
        for mutant, place in self._places.get(node, ()):
            changed = ast.copy_location(self._change(mutant, changed, place), node)
        return changed


class _Finder(MetaPathFinder, Loader):
    def __init__(self, module, code, names):
        self._module = module
        self._code = code
        self._names = names

    def find_spec(self, fullname, _path, _target=None):
        return importlib.util.spec_from_loader(fullname, self) if fullname == self._module else None

    def exec_module(self, module):
        module.__dict__.update(self._names)
        exec(self._code, module.__dict__)


class _Place:
    """A place in a syntax tree. The error is to replace the expression *node* by the expression *value*."""

    def __init__(self, kind, what, node, value):
        self.kind = kind
        self.what = " ".join(what.split())[:160]
        self.node = node
        self.value = value


def _places(tree, area):
    """Yield each place, with the function or other statement of the module or class that contains it."""
    states = _states(tree)
    for statement in tree.body:
        for owner in statement.body if isinstance(statement, ast.ClassDef) else [statement]:
            for node in ast.walk(owner):
                places = [*_guard_places(node), *_state_places(node, states)]
                if area == PROTOCOLS:
                    places += _timer_places(node)
                else:
                    places = [each for each in (*places, *_condition_places(node)) if _decides(each.node)]
                yield from ((owner, place) for place in places)


@cache
def _shape(node):
    """Return the types of the nodes in a tree, without names, constants, annotations and docstrings."""
    children = (
        child
        for field, value in ast.iter_fields(node)
        if field not in {"annotation", "returns"}
        for child in (value if isinstance(value, list) else [value])
        if isinstance(child, ast.AST)
        and not (isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant))
    )
    is_name = isinstance(node, (ast.Name, ast.Attribute))
    return "name" if is_name else f"{type(node).__name__}({','.join(map(_shape, children))})"


def _guard_places(node):
    if isinstance(node, ast.If) and not node.orelse and isinstance(node.body[-1], _LEAVES):
        what = f"if {ast.unparse(node.test)}: {ast.unparse(node.body[-1])}"
        yield _Place(GUARD, what, node.test, ast.Constant(False))  # the guard never fires


def _condition_places(node):
    """Yield each operand of `and` or `or`, and each `if` of a comprehension. The mutant ignores it."""
    if isinstance(node, ast.comprehension):
        for test in node.ifs:
            yield _Place(FILTER, f"if {ast.unparse(test)}", test, ast.Constant(True))
    elif isinstance(node, ast.BoolOp) and not _is_default(node.values[-1]):
        for operand in node.values:
            neutral = ast.Constant(isinstance(node.op, ast.And))
            yield _Place(CONDITION, f"`{ast.unparse(operand)}` in {ast.unparse(node)}", operand, neutral)


def _is_default(node):
    """Return whether the last operand of `or` is a default value, such as `()` or `Locality()`."""
    is_record = isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id[0].isupper()
    return is_record or isinstance(node, (ast.Constant, ast.Tuple, ast.List, ast.Dict, ast.JoinedStr))


def _decides(node):
    """Return False for an expression that binds a name or excludes None. Dropping it would only crash."""
    for each in ast.walk(node):
        is_identity = isinstance(each, ast.Compare) and isinstance(each.ops[0], (ast.Is, ast.IsNot))
        excludes_none = (
            is_identity and isinstance(each.left, ast.Name) and isinstance(each.comparators[0], ast.Constant)
        )
        if excludes_none or isinstance(each, ast.NamedExpr):
            return False
    return True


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
                    wrong = ast.Attribute(each.value, other, ast.Load())
                    yield _Place(STATE, f"{ast.unparse(each)} is {other}", each, wrong)


def _timer_places(node):
    """Yield waits and deadlines. The mutant makes each of them infinite."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args:
        zero = isinstance(node.args[0], ast.Constant) and node.args[0].value == 0
        never = {"call_later": _NEVER, "call_at": _NEVER, "sleep": _NEVER, "timeout": None}
        if node.func.attr in never and (not zero or node.func.attr == "timeout"):
            yield _Place(TIMER, ast.unparse(node), node.args[0], ast.Constant(never[node.func.attr]))
    elif isinstance(node, ast.FunctionDef) and node.name in _TELLS_WHEN:
        for each in ast.walk(node):
            if isinstance(each, ast.Return) and each.value is not None:
                never = ast.Constant(_NEVER if node.name == "wait" else None)
                yield _Place(TIMER, ast.unparse(each), each.value, never)
    elif isinstance(node, ast.Assign) and ast.unparse(node).startswith("self.wake_at = until"):
        yield _Place(TIMER, ast.unparse(node), node.value, ast.Constant(None))
