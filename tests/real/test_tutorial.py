"""The commands of docs/start/tutorial.md, from where its two clusters run Istio."""

import re

from peerd import __version__
from tests.real import istio
from tests.real.clusters import at_once
from tests.real.empty import NEEDS_EMPTY, releases
from tests.real.operators import NEW_IMAGE, Operator, answers
from tests.real.pods import IMAGE
from tests.support.rigs.documented import TUTORIAL, commands

pytestmark = NEEDS_EMPTY


def test_the_tutorial_joins_shares_fails_over_and_leaves(empty, tmp_path):
    operator = Operator(tmp_path / "folder", empty, istio.HELMS[0])
    operator.use_checkout()
    at_once(istio.install, empty)

    def follow(heading):
        text = "".join(commands(TUTORIAL, heading))
        text = text.replace(f"registry.example.com/peerd:{__version__}", NEW_IMAGE)
        text = text.replace("docker.io/library/python:3.15-slim", IMAGE)
        return operator.run(re.sub(r"(?m)^peerd (join|leave) .*", r"\g<0> <<< y", text))

    assert answers(follow("Run the application")) == {"east": 40}
    follow("Join the clusters")
    assert answers(follow("Share the Service")).keys() == {"east", "west"}
    output = follow("Cut west off")
    assert answers(output) == {"east": 40}
    assert re.search(r" 0% +west ", output)
    assert answers(follow("Bring it back")).keys() == {"east", "west"}
    assert answers(follow("Prefer the local cluster")) == {"east": 40}
    follow("Leave")
    for cluster in empty:
        assert not releases(cluster).keys() & {"peerd", "peering"}
