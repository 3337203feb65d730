"""Decoding of the API server's messages. peerd needs them to keep track of objects."""

import json

import pytest

from peerd.kube.base import EXPIRED
from peerd.kube.messages import (
    MalformedResponseError,
    ObjectVersion,
    object_in,
    read_event,
    read_page,
    version_number,
)
from peerd.model.kube.meta import ObjectKey

POD = {
    "kind": "Pod",
    "message": 7,  # a Status has these fields too, but other objects may give them any type
    "code": "x",
    "metadata": {
        "name": "web",
        "namespace": "shop",
        "uid": "u1",
        "resourceVersion": "12",
        "annotations": {"other": "y"},
    },
    "spec": {},
}


def line(type_, tree):
    return json.dumps({"type": type_, "object": tree}).encode()


@pytest.mark.parametrize("type_", ["ADDED", "MODIFIED", "DELETED"])
def test_an_event_names_its_object_and_version(type_):
    event = read_event(line(type_, POD))
    assert (event.type, event.head) == (type_, ObjectVersion(ObjectKey("shop", "web"), "u1", "12"))


def test_an_object_of_the_cluster_has_no_namespace():
    for metadata in ({"name": "n"}, {"name": "n", "namespace": None}):
        assert read_event(line("ADDED", {"metadata": metadata})).head.key == ObjectKey("", "n")


def test_a_bookmark_has_a_version_and_can_end_the_first_list():
    plain = read_event(line("BOOKMARK", {"metadata": {"resourceVersion": "9", "annotations": None}}))
    assert (plain.head.version, plain.ends_list) == ("9", False)
    ends = {"resourceVersion": "9", "annotations": {"k8s.io/initial-events-end": "true"}}
    assert read_event(line("BOOKMARK", {"metadata": ends})).ends_list


@pytest.mark.parametrize(
    ("status", "code", "retry_after"),
    [
        ({"code": 410, "reason": "Expired", "message": "too old"}, 410, 0.0),
        ({"reason": "Gone"}, EXPIRED, 0.0),
        ({"code": 429, "details": {"retryAfterSeconds": 3}}, 429, 3.0),
        ({}, 500, 0.0),
    ],
)
def test_an_error_is_a_status(status, code, retry_after):
    event = read_event(line("ERROR", {"kind": "Status", "metadata": {}, **status}))
    assert (event.type, event.error.status, event.error.retry_after) == ("ERROR", code, retry_after)


@pytest.mark.parametrize(
    "garbage",
    [
        b"",
        b"\xff\x00",
        b"<html>",
        b"{}",
        b"[]",
        b'{"type":"ADDED"}',
        b'{"type":"ADDED","object":{}}',
        b'{"type":"ADDED","object":{"metadata":{"name":""}}}',
        b'{"type":"ADDED","object":{"metadata":{"name":7}}}',
        b'{"type":"GREETING","object":{"metadata":{"name":"x"}}}',
        line("ADDED", POD)[:-9],
    ],
)
def test_an_invalid_event_is_an_error(garbage):
    with pytest.raises(MalformedResponseError):
        read_event(garbage)


def test_a_page_has_its_objects_and_the_next_page():
    body = {"metadata": {"resourceVersion": "30", "continue": "next"}, "items": [POD]}
    page = read_page(json.dumps(body).encode())
    assert (page.version, page.next) == ("30", "next")
    (event,) = page.items
    assert event.head == ObjectVersion(ObjectKey("shop", "web"), "u1", "12")
    assert object_in(event.line, dict) == POD


def test_a_page_may_be_empty():
    for items in ([], None):
        assert (
            read_page(json.dumps({"metadata": {"resourceVersion": "1"}, "items": items}).encode()).items == ()
        )


@pytest.mark.parametrize(
    "garbage", [b"", b"<html>", b'{"items":[]}', b'{"metadata":{},"items":[]}', b'{"metadata":{"res']
)
def test_an_invalid_list_is_an_error(garbage):
    with pytest.raises(MalformedResponseError):
        read_page(garbage)


def test_versions_are_compared_as_numbers():
    assert version_number("9") < version_number("10")
    assert version_number("") == version_number("x") == version_number("-1") == 0
