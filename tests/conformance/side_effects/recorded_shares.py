"""The shares of fixed set-ups. Run this module to record them anew.

The record holds the set-ups themselves, so a change of `draw` does not change it. `--add SEED…` adds some.
"""

import argparse
from collections import ChainMap
from collections.abc import Iterator
from pathlib import Path

from tests.conformance.side_effects.clusters import Clusters
from tests.conformance.side_effects.draw import draw
from tests.conformance.side_effects.loads import loads_of
from tests.conformance.side_effects.setups import parse

RECORD = Path(__file__).with_name("recorded_shares.txt")
PARTS = 4  # each has its own peerds
Shares = dict[str, str]  # by call


def recorded() -> dict[str, Shares]:
    """Read the record. Each set-up is followed by indented lines, such as `call; call = shares`."""
    record: dict[str, Shares] = {}
    for line in RECORD.read_text().splitlines():
        if not line.startswith(" "):
            shares = record[line] = {}
        else:
            calls, _, load = line.strip().partition(" = ")
            shares |= dict.fromkeys(calls.split("; "), load)
    return record


def present(setups: list[str]) -> dict[str, Shares]:
    """Return the shares that the set-ups have today. Those that can share peerds do, as that is cheaper."""
    running: dict[tuple[str, bool], Clusters] = {}
    found = {}
    for text in setups:
        setup = parse(text)
        if clusters := running.get((setup.mode, bool(setup.subsets))):
            clusters.show(setup)
        else:
            clusters = running[setup.mode, bool(setup.subsets)] = Clusters(setup)
        found[text] = {str(call): str(load) for call, load in loads_of(clusters).items()}
    return found


def moves(old: dict[str, Shares], new: dict[str, Shares]) -> Iterator[str]:
    """Yield a few lines for each set-up of *new* whose calls have moved."""
    for setup, now in new.items():
        was = old.get(setup, now)
        if calls := [call for call in was | now if was.get(call) != now.get(call)]:
            yield "\n  ".join([setup, *(f"{call}: {was.get(call)} -> {now.get(call)}" for call in calls)])


def _lines(record: dict[str, Shares]) -> Iterator[str]:
    for setup, shares in record.items():
        yield f"{setup}\n"
        for load in dict.fromkeys(shares.values()):
            yield f"  {'; '.join(call for call in shares if shares[call] == load)} = {load}\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--add", type=int, nargs="*", default=[], metavar="SEED")
    old = recorded()
    setups = [*old, *(draw(seed).text() for seed in parser.parse_args().add)]
    found = ChainMap(*(present(setups[part::PARTS]) for part in range(PARTS)))
    new = {setup: found[setup] for setup in setups}
    RECORD.write_text("".join(_lines(new)))
    moved = list(moves(old, new))
    print(*moved, f"Calls have moved in {len(moved)} of {len(old)} set-ups.", sep="\n")


if __name__ == "__main__":
    main()
