"""Refuses releases that are too old for an upgrade. The chart has the same rule in templates/checks.yaml."""

from peerd.model.versions import dotted, numbers

OLDEST = (0, 12, 0)


def refusal_of_older(version: str) -> str:
    """Return the message with the upgrade step if *version* is before OLDEST, and otherwise ""."""
    if not () < (release := numbers(version)) < OLDEST:
        return ""
    return (
        f"peerd {dotted(release)} runs there, which is too old for this release; first bring all clusters to"
        f" {dotted(OLDEST)}, with the command and the chart of that release"
    )
