"""docs/optional/aws.md: AWS's SDK against moto's server, and a whole peerd on a real API server."""

import base64
import json
import re
import sys
from itertools import count
from pathlib import Path
from urllib.request import urlopen

import pytest
import yaml
from msgspec.structs import replace

from peerd.inventories.aws import api
from peerd.inventories.aws.reader import AwsReader
from peerd.inventories.choose import choose_inventories
from peerd.inventories.settings import Aws, Ecs
from peerd.limits import AWS_PAGES
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from tests.support.builders.kube_objects import kube_object
from tests.support.fakes.aws import CLUSTER, CREDENTIALS, KEY, REGION, error, isolate, running_aws
from tests.support.helm import template
from tests.support.oracles import rbac
from tests.support.rigs.ports import unused_ports

PAGE = (Path(__file__).parents[2] / "docs/optional/aws.md").read_text("utf-8")
VALUES, SERVICE_ENTRY = map(yaml.safe_load, re.findall(r"```yaml\n(.*?)```", PAGE, re.DOTALL))
_numbers = count(1)


@pytest.fixture(scope="module")
def _moto(tmp_path_factory):
    with running_aws(tmp_path_factory.mktemp("moto")) as aws:
        yield aws


@pytest.fixture
def aws(_moto, monkeypatch, tmp_path):
    isolate(monkeypatch, tmp_path)
    _moto.fault = None
    _moto.requests.clear()
    return _moto


class Watched:
    """An inventory with three workloads, on two pages. `held` follows its answers as the store would."""

    def __init__(self, aws, kind, **changes):
        self.aws, self.kind = aws, kind
        chosen = {"mesh": f"east-{next(_numbers)}"}
        self.tags = chosen | {"peerd:service": "legacy"}
        fields = {"region": REGION, "tags": chosen, "endpoint": aws.url} | changes
        settings = Aws(**fields) if kind == "ec2" else Ecs(cluster=CLUSTER, **fields)
        self._api = api.Api(settings)
        self._reader = AwsReader(self._api.look, settings, {"shop": ("legacy",)})
        self.held = {}
        self.names = [self.run() for _ in range(3)]

    def run(self, tags=None):
        if self.kind == "ecs":
            return self.aws.run_task(tags or self.tags)
        return self.aws.run_instance(f"10.8.0.{next(_numbers)}", tags or self.tags)

    def stop(self, name):
        (self.aws.stop_task if self.kind == "ecs" else self.aws.stop_instance)(name)

    def look(self):
        answer = self._reader.judge(self._api.look(self.served()), list(self.held))
        self.held = {
            key: each for key, each in (self.held | answer.objects).items() if key not in answer.gone
        }
        return answer

    def served(self):
        return {key.name for _, key in self.held}


@pytest.mark.parametrize("kind", ["ec2", "ecs"])
def test_workloads_come_and_go_and_no_failure_removes_one(aws, kind, tmp_path):
    watched = Watched(aws, kind)
    watched.run({"mesh": "west", "peerd:service": "legacy"})
    assert watched.look().failure is None
    assert watched.served() == set(watched.names)
    assert any(request.is_later_page for request in aws.requests)
    for entry in watched.held.values():
        assert entry.spec.address.startswith("10.")
        assert entry.spec.locality.startswith(REGION)

    watched.stop(watched.names[0])
    watched.run()
    throttled = "RequestLimitExceeded" if kind == "ec2" else "ThrottlingException"
    for fault, message, fix in (
        (lambda request, _: error(request, throttled), throttled, "asks less often"),
        (
            lambda request, _: request.is_later_page and error(request, "Unavailable", 503),
            "Unavailable",
            "again",
        ),
        (lambda *_: (200, b"<html>Sign in</html>"), "not one of AWS", "again"),
        (lambda _, body: (200, body[: len(body) // 2]), "cannot be read", "again"),
        (
            lambda request, _: error(request, "AccessDenied", 403),
            "AccessDenied",
            "allow peerd's role the action",
        ),
    ):
        aws.fault = fault
        failure = watched.look().failure
        assert message in failure.message
        assert fix in failure.fix
        assert watched.served() == set(watched.names)

    expired = "RequestExpired" if kind == "ec2" else "ExpiredTokenException"
    aws.fault = lambda request, _: request.key == KEY and error(request, expired, message="old\nthe token")
    failure = watched.look().failure
    assert "renew the credentials" in failure.fix
    assert "the token" not in failure.message
    (tmp_path / "credentials").write_text(CREDENTIALS.replace(KEY, "renewed"))
    assert watched.look().failure is None
    assert watched.served() & set(watched.names) == set(watched.names[1:])


def test_the_sdk_repeats_a_throttled_request_and_an_endless_list_is_refused(aws, monkeypatch):
    monkeypatch.delenv("AWS_MAX_ATTEMPTS")
    watched = Watched(aws, "ec2")
    aws.fault = lambda request, _: len(aws.requests) == 2 and error(request, "RequestLimitExceeded", 503)
    assert watched.look().failure is None
    assert aws.requests[1] == aws.requests[2]

    def lacks_all(request, _):
        by_tag = request.fields["Filter.1.Name"].startswith("tag:")
        return by_tag and (200, b"<DescribeInstancesResponse><reservationSet/></DescribeInstancesResponse>")

    aws.fault = lacks_all
    assert len(watched.look().objects) == 3, "an instance that the list lacks is found by its id"

    aws.fault = None
    monkeypatch.setattr(api, "AWS_PAGES", AWS_PAGES._replace(value=1))
    assert "more than 1 pages" in watched.look().failure.message


def failing(name, reason):
    """Let DescribeTasks leave out one task. With a *reason*, the task is in `failures`."""

    def fault(request, body):
        if request.action != "DescribeTasks":
            return None
        tasks = json.loads(body)["tasks"]
        (lost,) = (each for each in tasks if each["taskArn"].endswith(name.removeprefix("task-")))
        failures = [{"arn": lost["taskArn"], "reason": reason}] if reason else []
        return 200, json.dumps(
            {"tasks": [each for each in tasks if each is not lost], "failures": failures}
        ).encode()

    return fault


def test_a_partial_answer_of_describe_tasks_adds_but_does_not_remove(aws):
    watched = Watched(aws, "ecs")
    first, second, third = watched.names
    watched.look()
    watched.stop(first)
    new = watched.run()
    for reason in ("MISSING", "INTERNAL_ERROR", ""):
        aws.fault = failing(second, reason)
        assert (
            f"{second.removeprefix('task-')} ({reason or 'not in the answer'})"
            in watched.look().failure.message
        )
        assert watched.served() == {first, second, third, new}

    newest = watched.run()
    aws.fault = failing(newest, "MISSING")
    assert watched.look().failure is None, "a task that has just started holds up nothing"
    assert watched.served() == {second, third, new}


def test_missing_credentials_and_a_closed_port_are_explained(aws, tmp_path):
    (port,) = unused_ports(1)
    settings = Aws(region=REGION, tags={"mesh": "east"}, endpoint=f"http://127.0.0.1:{port}")
    assert "may connect" in api.Api(settings).look(()).failure.fix
    (tmp_path / "credentials").unlink()
    failure = api.Api(replace(settings, endpoint=aws.url)).look(()).failure
    assert failure.message == "cannot be read: Unable to locate credentials"
    assert "aws.md#credentials" in failure.fix
    assert not aws.requests


def test_without_boto3_the_error_names_the_extra(tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "boto3", None)
    monkeypatch.delitem(sys.modules, api.__name__)
    (tmp_path / "file").write_text(yaml.safe_dump(VALUES["inventories"]))
    with pytest.raises(ConfigError, match=r"tasks: needs the package boto3.* the extra aws"):
        choose_inventories(ServeConfig(source="kube", state_dir="state", inventories=str(tmp_path / "file")))


async def test_peerd_keeps_instances_in_the_cluster_across_a_restart_without_aws(
    aws, mesh, api_server, tmp_path
):
    """The values and the ServiceEntry are those of the page, and the rights are those of the chart."""
    vms = VALUES["inventories"]["vms"]
    values = {"inventories": {"vms": vms | {"ec2": vms["ec2"] | {"endpoint": aws.url, "seconds": 1}}}}
    rendered = template("peerd", values, namespace="istio-system")
    secret, *roles = sorted(
        (each for each in rendered if each["metadata"]["name"] == "peerd-inventories"),
        key=lambda each: each["kind"] != "Secret",
    )
    (tmp_path / "file").write_bytes(base64.b64decode(secret["data"]["inventories.yaml"]))
    east = await mesh.add("east", api_server, flags=(f"--inventories={tmp_path / 'file'}",))
    admin, mark = api_server.admin, api_server.audit.mark()
    east.service("reviews", "10.1", 1)
    for tree in (*roles, SERVICE_ENTRY):
        admin.create(tree)
    tags = {"mesh": "east", "peerd:service": "legacy", "peerd:service-account": "legacy"}
    one, two = (aws.run_instance(f"10.7.0.{number}", tags) for number in (1, 2))
    bad = aws.run_instance("10.7.0.3", tags | {"peerd:service-account": "reviews"})

    def served(client):
        return {
            each.name for each in client.workloads.values() if each.name.startswith("i-") and each.services
        }

    def current(replica):
        with urlopen(f"http://127.0.0.1:{replica.ports['http']}/metrics", timeout=30) as answer:
            return 'peerd_inventory_current{inventory="vms"} 1.0' in answer.read().decode()

    old = await east.start("east-0")
    client = await east.client(old)
    await east.until(lambda: served(client) == {one, two} and current(old), 30, "both instances")
    (problem,) = (each for each in await old.debug("diagnostics") if each["where"] == "inventory vms")
    assert (problem["object"], problem["field"]) == (f"instance {bad}", "tag peerd:service-account")
    aws.tag(one, {"peerd:ports": "http=8081"})
    entry = kube_object("WorkloadEntry", one, "shop")
    await east.until(lambda: admin.get(entry)["spec"]["ports"] == {"http": 8081}, 30, "the new port")

    aws.fault = lambda request, _: error(request, "RequestLimitExceeded", 503)
    await east.disconnect()
    await old.stop()
    aws.stop_instance(two)
    new = await east.start("east-1")
    client = await east.client(new)

    def events():
        listed = admin.request("GET", "/api/v1/events")["items"]
        return [each for each in listed if "RequestLimitExceeded" in each["message"]]

    await east.until(events, 30, "an Event with the failure")
    assert served(client) == {one, two}
    assert not current(new)

    aws.fault = None
    await east.until(lambda: served(client) == {one} and current(new), 30, "the stopped instance is gone")
    requests = api_server.audit.requests(rbac.USER, mark)
    assert rbac.refused(requests) == []
    assert {grant.resource for grant in rbac.unused(rbac.grants_of(roles), requests)} <= {"serviceentries"}
