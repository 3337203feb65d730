"""Pod events in protobuf. They are compared with JSON events in tests/integration/test_pod_events.py."""

import pytest

from peerd.api.kubernetes import pods_pb2 as pb
from peerd.kube.messages import MalformedResponseError
from peerd.kube.pod_events import read_pod_event
from peerd.model.keys import REDIRECTION
from peerd.model.kube.core import ExecAction, LifecycleHandler, SleepAction


def read(pod):
    raw = b"k8s\0" + pb.PodEnvelope(raw=pod).SerializeToString()
    event = pb.WatchEvent(type="ADDED", object=pb.WatchEvent.Object(raw=raw))
    return read_pod_event(event.SerializeToString()).object


def test_text_that_is_not_utf_8_is_read_as_from_json():
    """An API server accepts such text from a client that uses protobuf."""
    key = b"ambient.istio.io/redirection"
    annotation = b"\x0a%c%b\x12\x02\xff\xfe" % (len(key), key)
    owner = b"\x1a\x04web\xff"
    meta = pb.ObjectMeta(name="web-1", namespace="shop", annotations=[annotation], ownerReferences=[owner])
    parsed = read(pb.Pod(metadata=meta)).metadata
    assert (REDIRECTION.read(parsed), parsed.owner_references[0].name) == ("\ufffd\ufffd", "web\ufffd")


def test_ports_and_conditions_that_are_not_utf_8_are_read_as_from_json():
    meta = pb.ObjectMeta(name="web-1", namespace="shop")
    spec = pb.PodSpec(containers=[pb.Container(ports=[pb.ContainerPort.FromString(b"\x0a\x02a\xff")])])
    status = pb.PodStatus(conditions=[pb.PodCondition.FromString(b"\x0a\x02b\xff")])
    pod = read(pb.Pod(metadata=meta, spec=spec, status=status))
    assert (pod.spec.containers[0].ports[0].name, pod.status.conditions[0].type) == ("a\ufffd", "b\ufffd")


def test_pods_that_differ_only_in_node_names_and_unread_fields_share_their_containers_and_conditions():
    def replica(number):
        unread = b"\xfa\x07\x01%c" % number  # like the random name of the token's volume, or a timestamp
        container, condition = pb.Container.FromString(unread), pb.PodCondition.FromString(unread)
        return pb.Pod(
            metadata=pb.ObjectMeta(name=f"web-{number}", namespace="shop"),
            spec=pb.PodSpec(
                nodeName=f"node-{number}", hostname=f"web-{number}", subdomain="web", containers=[container]
            ),
            status=pb.PodStatus(podIP=f"10.0.0.{number}", conditions=[condition]),
        )

    first, second = read(replica(1)), read(replica(2))
    assert (second.spec.node_name, second.status.pod_ip) == ("node-2", "10.0.0.2")
    assert (second.spec.hostname, second.spec.subdomain) == ("web-2", "web")
    assert first.spec.containers is second.spec.containers
    assert first.status.conditions is second.status.conditions


def test_conditions_of_every_length_are_read():
    """A readiness gate may have a name of 317 characters."""
    meta = pb.ObjectMeta(name="web-1", namespace="shop")
    times = b"\x1a\x00\x22\x02\x08\x05"
    for length in (5, 127, 128, 200, 255, 317):
        gate = "x" * length
        condition = pb.PodCondition(type=gate, status="True")
        condition.MergeFromString(times)
        (parsed,) = read(pb.Pod(metadata=meta, status=pb.PodStatus(conditions=[condition]))).status.conditions
        assert (parsed.type, parsed.status) == (gate, "True")


def test_each_kind_of_pre_stop_hook_is_read():
    http_get, post_start = pb.LifecycleHandler.FromString(b"\x12\x00"), pb.Lifecycle.FromString(b"\x0a\x00")
    hooks = {"sleep": {"seconds": 9}}, {"exec": {"command": ["sleep", "5"]}}, http_get
    lifecycles = *(pb.Lifecycle(preStop=hook) for hook in hooks), post_start
    spec = pb.PodSpec(containers=[pb.Container(lifecycle=each) for each in lifecycles])
    pod = read(pb.Pod(metadata=pb.ObjectMeta(name="web-1", namespace="shop"), spec=spec))
    assert [each.lifecycle.pre_stop for each in pod.spec.containers] == [
        LifecycleHandler(sleep=SleepAction(9)),
        LifecycleHandler(ExecAction(("sleep", "5"))),
        LifecycleHandler(),
        None,
    ]


def test_a_time_after_the_year_9999_is_refused():
    meta = pb.ObjectMeta(name="web-1", namespace="shop")
    meta.creationTimestamp = pb.Time(seconds=1 << 60).SerializeToString()
    with pytest.raises(MalformedResponseError, match="cannot be read"):
        read(pb.Pod(metadata=meta))
