"""`python -m bench` lists the benchmarks.

`python -m bench NAME` runs one benchmark, and exits with 1 if that benchmark misses a bar.
"""

import ast
import importlib
import sys
from pathlib import Path

_HELPERS = {"__init__", "__main__", "figures"}


def names() -> dict[str, str]:
    """Map each benchmark's name to the first line of its docstring. No benchmark is imported."""
    summaries: dict[str, str] = {}
    for path in sorted(Path(__file__).parent.glob("*.py")):
        if path.stem in _HELPERS or path.stem.startswith("_"):
            continue
        tree = ast.parse(path.read_text("utf-8"))
        if any(isinstance(node, ast.FunctionDef) and node.name == "main" for node in tree.body):
            summaries[path.stem.replace("_", "-")] = (ast.get_docstring(tree) or "").partition("\n")[0]
    return summaries


def run(arguments: list[str]) -> int:
    benchmarks = names()
    if not arguments:
        width = max(map(len, benchmarks), default=0)
        for name, line in benchmarks.items():
            print(f"{name:<{width}}  {line}")
        return 0
    if len(arguments) != 1 or arguments[0] not in benchmarks:
        known = ", ".join(benchmarks)
        print(f"The benchmark {' '.join(arguments)!r} does not exist. Choose from: {known}", file=sys.stderr)
        return 2
    code = importlib.import_module(f"bench.{arguments[0].replace('-', '_')}").main()
    return int(code)


if __name__ == "__main__":
    sys.exit(run(sys.argv[1:]))
