"""Asks EC2 and ECS with AWS's SDK, which finds and renews credentials, signs, pages and repeats requests."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

import boto3
from botocore import exceptions
from botocore.config import Config

from peerd import __version__
from peerd.inventories.aws.found import Found, Member
from peerd.inventories.readers import Failure
from peerd.inventories.settings import Aws, Ecs
from peerd.limits import AWS_PAGES, hit
from peerd.model.printable import printable, some

Tree = Mapping[str, Any]

_INSTANCE, _TASK = "i-", "task-"  # how the names of entries begin
_INSTANCES_PER_PAGE = 1000
_IDS_PER_REQUEST = 100  # the most that DescribeTasks takes; a filter of EC2 takes 200

_THROTTLED = re.compile("Throttl|RequestLimitExceeded|TooManyRequests")
_DENIED = re.compile("UnauthorizedOperation|AccessDenied")
_CREDENTIALS = re.compile("Expired|AuthFailure|(Client|Identity|Invalid)Token|UnrecognizedClient|Signature")
_SEE_CREDENTIALS = "see docs/optional/aws.md#credentials"


class _TooManyPagesError(Exception):
    pass


class Api:
    """Its methods block, and must be called by one thread at a time."""

    def __init__(self, settings: Aws) -> None:
        self._settings = settings
        self._client: Any = None

    def look(self, known: Collection[str]) -> Found:
        """Return what the tags choose. Also ask for the *known* names, because a list may lack them."""
        try:
            if self._client is None:
                self._client = self._connect()
            if isinstance(self._settings, Ecs):
                return self._tasks(self._settings, known)
            return self._instances(known)
        except Exception as error:  # noqa: BLE001 (the SDK raises many kinds, also for a damaged answer)
            return Found(failure=self._explain(error))

    def _connect(self) -> Any:
        settings = self._settings
        session = boto3.Session(profile_name=settings.profile or None, region_name=settings.region)
        # The mode `standard` repeats throttled and failed requests, with growing, random pauses.
        config = Config(
            retries={"mode": "standard"},
            connect_timeout=5,
            read_timeout=20,
            user_agent_extra=f"peerd/{__version__}",
        )
        service = "ecs" if isinstance(settings, Ecs) else "ec2"
        return session.client(service, endpoint_url=settings.endpoint or None, config=config)

    def _pages(self, operation: str, **request: Any) -> Iterator[Tree]:
        for number, page in enumerate(self._client.get_paginator(operation).paginate(**request)):
            if number == AWS_PAGES.value:
                hit(AWS_PAGES)
                raise _TooManyPagesError
            yield page

    # -- EC2 ---------------------------------------------------------------------------------------------

    def _instances(self, known: Collection[str]) -> Found:
        """List the instances with our tags, and those that are *known*.

        Stopped instances are listed too, so that their end is a fact and not a conclusion.
        """
        members = self._filtered(
            {f"tag:{key}": [_literal(text)] for key, text in self._settings.tags.items()}
        )
        unlisted = sorted(name for name in known if name.startswith(_INSTANCE) and name not in members)
        for ids in _batches(unlisted):
            members |= self._filtered({"instance-id": ids})  # with InstanceIds, one unknown id fails all
        return Found(tuple(members.values()))

    def _filtered(self, filters: Mapping[str, Sequence[str]]) -> dict[str, Member]:
        pages = self._pages(
            "describe_instances",
            Filters=[{"Name": name, "Values": values} for name, values in filters.items()],
            PaginationConfig={"PageSize": _INSTANCES_PER_PAGE},
        )
        trees = (tree for page in pages for each in page["Reservations"] for tree in each["Instances"])
        return {member.name: member for member in map(_instance, trees)}

    # -- ECS ---------------------------------------------------------------------------------------------

    def _tasks(self, settings: Ecs, known: Collection[str]) -> Found:
        """ListTasks has no filter for tags, and leaves out tasks that are told to stop."""
        pages = self._pages("list_tasks", cluster=settings.cluster)
        listed = {_task_id(arn) for page in pages for arn in page["taskArns"]}
        held = {name.removeprefix(_TASK) for name in known if name.startswith(_TASK)}
        members: list[Member] = []
        reasons: dict[str, str] = {}
        for ids in _batches(sorted(listed | held)):
            answer = self._client.describe_tasks(cluster=settings.cluster, tasks=ids, include=["TAGS"])
            members += (_task(tree, settings) for tree in answer["tasks"])
            described = {_task_id(tree["taskArn"]) for tree in answer["tasks"]}
            said = {_task_id(each.get("arn", "")): each.get("reason") for each in answer.get("failures", ())}
            reasons |= {each: said.get(each) or "not in the answer" for each in ids if each not in described}
        # MISSING is normal for a task that has just started, and for one that stopped long ago.
        missing = {each for each, reason in reasons.items() if reason == "MISSING"} - (listed & held)
        failure = None
        if failed := [
            f"{each} ({printable(reasons[each][:100])})" for each in reasons if each not in missing
        ]:
            message = f"gives a partial answer: DescribeTasks fails for {some(failed)}"
            failure = Failure(message, "peerd asks again; if this lasts, look at these tasks in ECS")
        return Found(tuple(members), failure, tuple(f"task {each}" for each in sorted(missing & listed)))

    # -- errors ------------------------------------------------------------------------------------------

    def _explain(self, error: Exception) -> Failure:
        # Only the first line: after it, an error about a signature quotes the request with its token.
        text = printable(str(error).strip().partition("\n")[0][:300])
        fix = "peerd asks again; if this lasts, check the inventory's settings and the status of AWS"
        if isinstance(error, exceptions.ClientError):
            code = str(error.response.get("Error", {}).get("Code"))
            if _THROTTLED.search(code):
                fix = "peerd asks less often now; if this lasts, raise the inventory's seconds"
            elif _DENIED.search(code):
                fix = f"allow peerd's role the action {error.operation_name}; {_SEE_CREDENTIALS}"
                self._client = None
            elif _CREDENTIALS.search(code):
                fix = f"renew the credentials, and check the node's clock; {_SEE_CREDENTIALS}"
                self._client = None  # the SDK reads a file of credentials only once for each client
        elif isinstance(error, exceptions.ConnectionError | exceptions.HTTPClientError):
            fix = "check the region or endpoint, and that peerd may connect to it"
        elif isinstance(error, _TooManyPagesError):
            text, fix = f"the answer has more than {AWS_PAGES.value} pages", "choose fewer instances or tasks"
        elif isinstance(error, exceptions.BotoCoreError | OSError | RuntimeError):
            fix = f"check that peerd has valid credentials; {_SEE_CREDENTIALS}"
            self._client = None
        else:
            text = f"the answer is not one of AWS ({type(error).__name__})"
        return Failure(f"cannot be read: {text}", fix)


def _batches(ids: list[str]) -> Iterator[list[str]]:
    return (ids[at : at + _IDS_PER_REQUEST] for at in range(0, len(ids), _IDS_PER_REQUEST))


def _literal(text: str) -> str:
    """Escape the wildcards of EC2's filters."""
    return re.sub(r"[*?\\]", r"\\\g<0>", text)


def _instance(tree: Tree) -> Member:
    return Member(
        name=tree["InstanceId"],
        title=f"instance {tree['InstanceId']}",
        serves=tree["State"]["Name"] == "running",
        tags={tag["Key"]: tag.get("Value", "") for tag in tree.get("Tags", ())},
        address=tree.get("PrivateIpAddress") or tree.get("Ipv6Address", ""),
        zone=tree.get("Placement", {}).get("AvailabilityZone", ""),
    )


def _task_id(arn: str) -> str:
    return arn.rpartition("/")[2]


def _task(tree: Tree, settings: Ecs) -> Member:
    """`healthStatus` is UNKNOWN if the task has no health check, and until the first result."""
    details = {
        each["name"]: each.get("value", "")
        for attachment in tree.get("attachments", ())
        if attachment.get("type") == "ElasticNetworkInterface"
        for each in attachment.get("details", ())
    }
    runs = tree["lastStatus"] == tree["desiredStatus"] == "RUNNING"
    health = tree.get("healthStatus")
    return Member(
        name=_TASK + _task_id(tree["taskArn"]),
        title=f"task {_task_id(tree['taskArn'])}",
        serves=runs and (health == "HEALTHY" if settings.require_healthy else health != "UNHEALTHY"),
        tags={tag["key"]: tag.get("value", "") for tag in tree.get("tags", ())},
        address=details.get("privateIPv4Address") or details.get("ipv6Address", ""),
        zone=tree.get("availabilityZone", ""),
    )
