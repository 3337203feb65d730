"""AWS for tests: moto's server on loopback, behind a proxy that makes small pages and faults.

No test reaches the real AWS. Every client has an explicit endpoint, and `isolated` is its whole environment.
"""

import http.client
import http.server
import json
import os
import subprocess
import sys
import threading
import time
from contextlib import closing, contextmanager, suppress
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode

from tests.support.rigs.ports import unused_ports

REGION = "eu-west-1"
CLUSTER = "prod"
PAGE = 2
KEY = "made-up"
CREDENTIALS = f"[default]\naws_access_key_id = {KEY}\naws_secret_access_key = made-up\n"
_READS = {"DescribeInstances", "ListTasks", "DescribeTasks"}


def isolated(folder):
    """Return the variables that keep the SDK from this machine's files and from a metadata service."""
    (folder / "credentials").write_text(CREDENTIALS)
    return {
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_SHARED_CREDENTIALS_FILE": str(folder / "credentials"),
        "AWS_CONFIG_FILE": os.devnull,
        "BOTO_CONFIG": os.devnull,
        "AWS_MAX_ATTEMPTS": "1",
        "no_proxy": "*",
    }


def isolate(monkeypatch, folder):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    for name, value in isolated(folder).items():
        monkeypatch.setenv(name, value)


class Request(NamedTuple):
    action: str
    fields: dict
    key: str
    """The access key that signed it."""

    @property
    def is_later_page(self):
        return bool({"NextToken", "nextToken"} & self.fields.keys())


def error(request, code, status=400, message="made up by the test"):
    """Return an error in the protocol of the request's service."""
    if request.action == "DescribeInstances":
        text = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>"
        return status, f"<Response><Errors>{text}</Errors></Response>".encode()
    return status, json.dumps({"__type": code, "message": message}).encode()


class Aws:
    """`fault` takes each request of peerd and moto's answer. It returns another status and body, or None."""

    def __init__(self, port):
        self._port = port
        self.url = ""
        self.fault = None
        self.requests = []
        self._network = None

    def _post(self, body, headers, path="/"):
        with closing(http.client.HTTPConnection("127.0.0.1", self._port, timeout=120)) as connection:
            connection.request("POST", path, body, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()

    def _send(self, service, action, fields):
        scope = f"AWS4-HMAC-SHA256 Credential={KEY}/20260101/{REGION}/{service}/aws4_request, Signature=0"
        if service == "ec2":
            headers = {"Content-Type": "application/x-www-form-urlencoded"}
            body = urlencode({"Action": action, "Version": "2016-11-15", **fields})
        else:
            target = f"AmazonEC2ContainerServiceV20141113.{action}"
            headers = {"Content-Type": "application/x-amz-json-1.1", "X-Amz-Target": target}
            body = json.dumps(fields)
        return self._post(body, {"Authorization": scope, **headers})

    def ec2(self, action, fields, wanted=""):
        """Call moto, and return the text of the element *wanted*."""
        status, body = self._send("ec2", action, fields)
        assert status == 200, body
        return body.decode().partition(f"<{wanted}>")[2].partition("<")[0]

    def ecs(self, action, **fields):
        status, body = self._send("ecs", action, fields)
        assert status == 200, body
        return json.loads(body)

    def answer(self, request):
        self.requests.append(request)
        if request.action not in _READS:
            return error(request, "AccessDenied", 403)
        if request.action == "DescribeInstances":
            status, body = self._send("ec2", request.action, request.fields | {"MaxResults": PAGE})
        elif request.action == "ListTasks":  # moto has no pages here, and also lists stopped tasks
            first = int(request.fields.get("nextToken", 0))
            arns = self.ecs("ListTasks", cluster=CLUSTER, desiredStatus="RUNNING")["taskArns"]
            more = {"nextToken": str(first + PAGE)} if arns[first + PAGE :] else {}
            status, body = 200, json.dumps({"taskArns": arns[first : first + PAGE], **more}).encode()
        else:
            status, body = self._send("ecs", request.action, request.fields)
        fault = self.fault
        return (fault and fault(request, body)) or (status, body)

    # -- what an operator does ---------------------------------------------------------------------------

    def run_instance(self, address, tags):
        fields = {"ImageId": "ami-12345678", "MinCount": 1, "MaxCount": 1, "PrivateIpAddress": address}
        name = self.ec2("RunInstances", fields, "instanceId")
        self.tag(name, tags)
        return name

    def tag(self, instance, tags):
        for key, value in tags.items():
            self.ec2("CreateTags", {"ResourceId.1": instance, "Tag.1.Key": key, "Tag.1.Value": value})

    def stop_instance(self, name):
        self.ec2("StopInstances", {"InstanceId.1": name})

    def run_task(self, tags):
        """Return the name of the task's entry."""
        self._network = self._network or self._prepare_ecs()
        (task,) = self.ecs(
            "RunTask",
            cluster=CLUSTER,
            taskDefinition="app",
            launchType="FARGATE",
            networkConfiguration={"awsvpcConfiguration": self._network},
            tags=[{"key": key, "value": value} for key, value in tags.items()],
        )["tasks"]
        return f"task-{task['taskArn'].rpartition('/')[2]}"

    def stop_task(self, name):
        self.ecs("StopTask", cluster=CLUSTER, task=name.removeprefix("task-"))

    def _prepare_ecs(self):
        # By default moto's tasks move on to their next state whenever they are described.
        never = {"model_name": "ecs::task", "transition": {"progression": "manual", "times": 10**9}}
        self._post(
            json.dumps(never), {"Content-Type": "application/json"}, "/moto-api/state-manager/set-transition"
        )
        vpc = self.ec2("CreateVpc", {"CidrBlock": "10.9.0.0/16"}, "vpcId")
        self.ec2("ModifyVpcAttribute", {"VpcId": vpc, "EnableDnsHostnames.Value": "true"})
        subnet = self.ec2("CreateSubnet", {"VpcId": vpc, "CidrBlock": "10.9.0.0/20"}, "subnetId")
        group = {"VpcId": vpc, "GroupName": "app", "GroupDescription": "app"}
        self.ecs("CreateCluster", clusterName=CLUSTER)
        container = {"name": "app", "image": "app", "memory": 64}
        self.ecs(
            "RegisterTaskDefinition", family="app", networkMode="awsvpc", containerDefinitions=[container]
        )
        return {"subnets": [subnet], "securityGroups": [self.ec2("CreateSecurityGroup", group, "groupId")]}


class _Proxy(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        target = self.headers.get("X-Amz-Target")
        fields = json.loads(body) if target else dict(parse_qsl(body))
        action = target.rpartition(".")[2] if target else fields.pop("Action")
        key = self.headers["Authorization"].partition("Credential=")[2].partition("/")[0]
        status, answer = self.server.aws.answer(Request(action, fields, key))
        with suppress(ConnectionError):  # peerd may have ended
            self.send_response(status)
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

    def log_message(self, *_):
        pass


@contextmanager
def listening(address, handler):
    """Yield an HTTP server that runs in a thread, on a free port."""
    with http.server.ThreadingHTTPServer((address, 0), handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05]).start()
        try:
            yield server
        finally:
            server.shutdown()


@contextmanager
def running_aws(folder, address="127.0.0.1"):
    """The proxy listens on *address*, and passes on only requests that read."""
    (port,) = unused_ports(1)
    command = [sys.executable, "-m", "moto.server", "--host", "127.0.0.1", "--port", str(port)]
    environment = isolated(folder) | {"MOTO_EC2_LOAD_DEFAULT_AMIS": "false"}
    with (
        (folder / "moto.log").open("wb") as log,
        subprocess.Popen(command, env=environment, stdout=log, stderr=log) as moto,
        listening(address, _Proxy) as proxy,
    ):
        try:
            while b"Running on" not in (text := (folder / "moto.log").read_bytes()):
                assert moto.poll() is None, text
                time.sleep(0.1)
            proxy.aws = Aws(port)
            proxy.aws.url = f"http://{address}:{proxy.server_port}"
            yield proxy.aws
        finally:
            moto.kill()
