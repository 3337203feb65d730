"""peerd says what keeps it from writing into its cluster."""

import asyncio
from random import Random
from unittest.mock import MagicMock

import pytest

from peerd.app.own_cluster import OwnCluster
from peerd.kube.permissions import refused_right
from peerd.model.config import ServeConfig
from peerd.model.mode import RunMode
from peerd.observe.problems import Problems
from tests.support.reported import Reported
from tests.support.waiting import cancel, until


@pytest.mark.provokes("IstiodFlagsUnread", "PermissionMissing")
async def test_deployments_that_it_may_not_list_leave_istiods_flags_unread():
    kube, parts, problems = MagicMock(), MagicMock(random=Random(0)), Problems()
    refusal = 'User "peerd" cannot list resource "deployments" in API group "apps" in the namespace "mesh"'
    kube.permissions.missing.return_value = [refused_right(refusal)]
    own = OwnCluster(ServeConfig(source="kube", state_dir="", mode=RunMode.ADDON), parts, kube, print)
    task = asyncio.create_task(own.clean_up(MagicMock(), None, problems))
    _, missing = await until(problems.present)
    await cancel(task)
    assert missing == Reported("PermissionMissing", "list deployments.apps in namespace mesh")
