"""Three clusters with Istio from its own charts, joined by the README's command. They stay so afterwards."""

import os

import pytest

from tests.real.clusters import offered
from tests.real.joined import many as services
from tests.real.joined.team import Team
from tests.real.operators import NEW_IMAGE
from tests.real.with_istiod.shop import ordinary


@pytest.fixture(scope="session")
def with_istio(tmp_path_factory):
    contexts = os.environ.get("PEERD_TEST_JOIN", "")
    if not contexts:
        pytest.skip("needs three empty clusters: JOIN=east,west,north NEW_IMAGE=…")
    assert len(set(contexts.split(","))) == 3, "JOIN must name three contexts"
    assert NEW_IMAGE, "NEW_IMAGE must name the image of this checkout"
    team = Team(list(map(offered, contexts.split(","))), tmp_path_factory.mktemp("team") / "folder")
    team.prepare()
    return team


@pytest.fixture(scope="module")
def team(with_istio):
    if with_istio.images() != {NEW_IMAGE}:
        with_istio.join()
    if with_istio.was_upgraded():
        with_istio.configure()  # the scenarios expect the settings of a new installation
    return with_istio


@pytest.fixture
def apart(with_istio):
    if with_istio.images() != {None}:
        with_istio.part()
    return with_istio


@pytest.fixture(scope="module")
def many(team):
    """The team, with the Services of `many.py`. Global names are off, and each cluster has one peerd."""
    services.prepare(team)
    try:
        services.create(team)
        services.until_all_answer(team.east, list(map(ordinary, services.SERVICES)))
        yield team
    finally:
        services.remove(team)
