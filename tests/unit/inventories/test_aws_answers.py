"""What tags mean, and when an instance or a task counts as gone."""

import asyncio
import threading
from types import SimpleNamespace

import msgspec
import pytest
from msgspec.structs import replace

from peerd.inventories.aws import api, reader
from peerd.inventories.aws.found import Found, Member
from peerd.inventories.aws.reader import AwsReader
from peerd.inventories.readers import Failure
from peerd.inventories.settings import Aws, Ecs
from peerd.model.keys import REDIRECTION
from peerd.model.kube.meta import ObjectKey
from tests.support.reported import Reported

SETTINGS = Aws(region="eu-west-1", tags={"mesh": "east"})
NAMESPACES = {"shop": ("legacy", "billing"), "bank": ("ledger",)}
TAGS = {"mesh": "east", "peerd:service": "web", "peerd:namespace": "shop", "peerd:service-account": "legacy"}
KEY = ("WorkloadEntry", ObjectKey("shop", "i-1"))
FAILURE = Failure("is away", "wait")


def member(changes=None, name="i-1", **fields):
    tags = {key: value for key, value in (TAGS | (changes or {})).items() if value is not None}
    return replace(Member(name, f"instance {name}", True, tags, "10.0.0.1", "eu-west-1a"), **fields)


class Judge:
    def __init__(self, settings=SETTINGS):
        self.now = 0.0
        self._reader = AwsReader(None, settings, NAMESPACES, SimpleNamespace(monotonic=lambda: self.now))

    def __call__(self, *members, **more):
        return self._reader.judge(Found(members, **more), [KEY])


def test_tags_become_an_entry():
    entry = Judge()(member({"peerd:ports": " http=8081  grpc=9090", "Name": "Web 1"})).objects[KEY]
    assert entry.metadata.labels["peerd.io/service"] == "web"
    assert REDIRECTION.read(entry.metadata) == "enabled"
    assert (entry.spec.service_account, entry.spec.locality) == ("legacy", "eu-west-1/eu-west-1a")
    assert entry.spec.ports == {"http": 8081, "grpc": 9090}


def test_without_a_ztunnel_an_account_is_not_needed():
    judge = Judge(replace(SETTINGS, ztunnel=False))
    entry = judge(member({"peerd:service-account": None})).objects[KEY]
    assert (entry.spec.service_account, REDIRECTION.read(entry.metadata)) == ("", "")
    assert judge(member({"peerd:service-account": "ledger"})).problems


def test_a_workload_moves_to_another_namespace_and_gets_its_only_account():
    answer = Judge()(member({"peerd:namespace": "bank", "peerd:service-account": None}))
    (entry,) = answer.objects.values()
    assert (str(entry.key), entry.spec.service_account, answer.gone) == ("bank/i-1", "ledger", {KEY})


@pytest.mark.provokes("TagInvalid")
@pytest.mark.parametrize(
    ("tag", "value", "fix"),
    [
        ("peerd:service", None, "lower-case"),
        ("peerd:service", "Web Shop", "lower-case"),
        ("peerd:service", "a" * 64, "63"),
        ("peerd:namespace", None, "bank or shop"),
        ("peerd:namespace", "istio-system", "bank or shop"),
        ("peerd:service-account", None, "billing or legacy"),
        ("peerd:service-account", "", "billing or legacy"),
        ("peerd:service-account", "ledger", "billing or legacy"),
        ("peerd:service-account", "\x1b[2J", "billing or legacy"),
        ("peerd:serviceaccount", "billing", "write peerd:service-account"),
        ("Peerd:Namespace", "bank", "write peerd:namespace"),
        ("peerd.io/ports", "http=1", "write peerd:ports"),
        *(("peerd:ports", text, "http=8080") for text in ("80", "http=0", "http=65536", "a=1 a=2", "=1")),
    ],
)
def test_a_bad_tag_is_named_and_harms_nothing(tag, value, fix):
    answer = Judge()(member({tag: value}), member(name="i-2"))
    (problem,) = answer.problems
    assert problem.object == "instance i-1"
    assert tag in problem.field
    assert problem == Reported("TagInvalid", fix)
    assert str(problem).isprintable()
    assert ([key.name for _, key in answer.objects], answer.gone, answer.failure) == (["i-2"], set(), None)


def test_a_task_without_an_address_of_its_own_is_explained():
    (problem,) = Judge()(member(address="")).problems
    assert "awsvpc" in problem.fix


def test_a_stopped_workload_is_gone_even_with_bad_tags_but_only_in_a_complete_answer():
    stopped = member({"peerd:service": None}, serves=False)
    assert not Judge()(stopped, failure=FAILURE).gone
    answer = Judge()(stopped)
    assert (answer.gone, answer.problems) == ({KEY}, ())


def test_lost_tags_count_in_the_second_answer_in_a_row():
    judge, untagged = Judge(), member({"mesh": "East"})
    assert [bool(judge(each).gone) for each in (untagged, member(), untagged, untagged)] == [0, 0, 0, 1]


@pytest.mark.provokes("UnknownToAws")
def test_an_unknown_id_is_gone_after_five_minutes_in_which_it_was_not_seen():
    judge = Judge()
    assert judge().problems[0].code == "UnknownToAws"
    judge.now = 200
    judge(member())
    judge()
    judge.now = 499
    assert not judge().gone
    judge.now = 500
    assert not judge(failure=FAILURE).gone
    assert judge().gone == {KEY}


@pytest.mark.provokes("TaskNotDescribed")
def test_a_new_task_that_cannot_be_described_is_reported_from_the_second_time():
    judge = Judge()
    assert not judge(member(), awaited=("task 2",)).problems
    judge.now = 15
    assert [each.object for each in judge(member(), awaited=("task 2",)).problems] == ["task 2"]


async def test_a_look_that_hangs_is_a_failure_until_it_ends(monkeypatch):
    monkeypatch.setattr(reader, "SLOW_SECONDS", 0.01)
    answers, may_end = asyncio.Queue(), threading.Event()
    slow = AwsReader(lambda _names: may_end.wait() and Found((member(),)), SETTINGS, NAMESPACES)
    task = asyncio.ensure_future(slow.run(tuple, lambda: answers.put_nowait(slow.answer(()))))
    assert "has not answered" in (await answers.get()).failure.message
    may_end.set()
    assert (await answers.get()).failure is None
    task.cancel()


@pytest.mark.parametrize(
    ("option", "served"), [({}, {"HEALTHY", "UNKNOWN"}), ({"requireHealthy": True}, {"HEALTHY"})]
)
def test_a_task_can_be_held_back_until_its_health_check_has_passed(option, served):
    settings = msgspec.convert({"region": "eu-west-1", "tags": TAGS, "cluster": "prod", **option}, Ecs)
    task = {"taskArn": "task/prod/1", "lastStatus": "RUNNING", "desiredStatus": "RUNNING"}
    for health in ("HEALTHY", "UNKNOWN", "UNHEALTHY"):
        assert api._task(task | {"healthStatus": health}, settings).serves == (health in served)
