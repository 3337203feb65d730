"""A reflector keeps following one kind of object, whatever fault occurs. The tests use virtual time."""

import asyncio
import json
from contextlib import asynccontextmanager
from itertools import count
from random import Random

import pytest

from peerd.kube.base import ApiUnreachableError, Response
from peerd.kube.reflector import ABSENT_SECONDS, PAGE_SECONDS, SILENCE_SECONDS, Handler, Reflector, Target
from peerd.kube.resources import Resource
from peerd.kube.watched_server import WatchedServer
from peerd.limits import LIST_PAGE_OBJECTS
from peerd.transport.tasks import Slice
from tests.support.fakes.fake_apiserver import Scripted, kinds, server
from tests.support.fakes.fake_apiserver.faults import error_event, status
from tests.support.rigs.virtual import virtual
from tests.support.waiting import background, until

PODS = Target((Resource("", "v1", "pods", "Pod"),))
ENTRIES = Target(
    tuple(
        Resource("networking.istio.io", version, "serviceentries", "ServiceEntry")
        for version in ("v1", "v1beta1")
    ),
    defined=True,
)
WATCH = "/api/v1/pods"


class Recorder(Handler):
    def __init__(self):
        self.objects = {}
        self.events = []
        self.lists = 0
        self.problem = ""
        self.problems = []
        self._more = asyncio.Event()

    def put(self, head, line):
        tree = json.loads(line)["object"]
        self.objects[head.key.name] = (tree.get("status") or tree.get("spec") or {}).get("podIP", "")
        self.events.append(f"+{head.key.name}")
        self._more.set()

    def delete(self, key):
        del self.objects[key.name]
        self.events.append(f"-{key.name}")
        self._more.set()

    def listed(self):
        self.lists += 1
        self._more.set()

    def trouble(self, problem):
        self.problem = problem
        if problem:
            self.problems.append(problem)
        self._more.set()

    async def until(self, holds, seconds=2000.0):
        await until(holds, seconds=seconds, changed=self._more)


class Bench:
    def __init__(self, *pods, streams_lists=True):
        self.server = kinds.cluster(streams_lists=streams_lists)
        self.faults = Scripted()
        self.transport = self.server.transport(self.faults)
        self.handler = Recorder()
        self.put(*pods)

    @asynccontextmanager
    async def following(self, target=PODS):
        reflector = Reflector(WatchedServer(self.transport, "istio-system", Random(1)), target, self.handler)
        async with background(reflector.run()):
            yield self.handler
        assert self.transport.streams == 0

    @asynccontextmanager
    async def listed(self, target=PODS):
        async with self.following(target) as handler:
            await handler.until(lambda: handler.lists == 1)
            yield handler

    def put(self, *names, address="10.0.0.1"):
        for name in names:
            self.server.put(kinds.pod(name, address))

    def lists(self, method="GET"):
        """Return the query of each request that lists Pods. With *method* `WATCH`, do this for watches."""
        requests = [each for each in self.server.requests if each[:2] == (method, WATCH)]
        return [json.loads(query) for _, _, query in requests]

    def watches(self):
        return self.lists("WATCH")


@asynccontextmanager
async def listed(*pods):
    bench = Bench(*pods)
    async with bench.listed() as handler:
        yield bench, handler


# -- lists -----------------------------------------------------------------------------------------------


@virtual
async def test_a_list_is_streamed_where_the_server_can():
    async with listed("a", "b") as (bench, handler):
        assert handler.objects.keys() == {"a", "b"}
        bench.put("c")
        await handler.until(lambda: "c" in handler.objects)
    assert bench.lists() == []
    (query,) = bench.watches()
    assert query.items() >= {
        ("sendInitialEvents", "true"),
        ("resourceVersionMatch", "NotOlderThan"),
        ("allowWatchBookmarks", "true"),
    }
    assert "resourceVersion" not in query


@virtual
async def test_a_list_is_paged_where_the_server_cannot_stream_it():
    bench = Bench(*(f"p{number}" for number in range(1203)), streams_lists=False)
    async with bench.listed() as handler:
        assert len(handler.objects) == 1203
        bench.put("late")
        await handler.until(lambda: "late" in handler.objects)
    assert [query["limit"] for query in bench.lists()] == [str(LIST_PAGE_OBJECTS.value)] * 3
    assert "resourceVersion" in bench.watches()[-1]


@virtual
async def test_a_watch_that_gives_plain_bookmarks_first_does_not_stream_lists():
    bench = Bench("a")
    bookmark = b'{"type":"BOOKMARK","object":{"metadata":{"resourceVersion":"5"}}}'
    bench.faults.line(WATCH, lambda line: [bookmark, line])
    async with bench.listed() as handler:
        assert handler.objects.keys() == {"a"}
    assert len(bench.lists()) == 1


@virtual
async def test_a_streamed_list_that_fails_again_and_again_is_paged():
    bench = Bench("a")
    for _ in range(3):
        bench.faults.line(WATCH, lambda _line: [ApiUnreachableError("reset")])
    async with bench.following() as handler:
        await handler.until(lambda: handler.lists == 1)
    assert len(bench.lists()) == 1


@virtual
async def test_a_list_that_expires_between_pages_is_taken_in_one_piece():
    bench = Bench(*(f"p{number}" for number in range(600)), streams_lists=False)
    async with bench.following() as handler:
        while not any("continue" in query for _, _, query in bench.server.requests):
            if bench.lists():
                bench.server.compact()
            await asyncio.sleep(0)
        await handler.until(lambda: handler.lists == 1)
        assert len(handler.objects) == 600
    assert "limit" not in bench.lists()[-1]


@virtual
async def test_a_list_that_breaks_deletes_nothing():
    async with listed("a", "b", "c") as (bench, handler):
        bench.faults.line(WATCH, lambda _line: [error_event(410, "Expired", "too old")])
        bench.faults.line(WATCH, lambda line: [line, ApiUnreachableError("reset")])
        bench.put("d")
        await handler.until(lambda: handler.lists == 2)
        assert handler.events == ["+a", "+b", "+c", "+d"]


@virtual
async def test_a_streamed_list_that_stops_is_started_again():
    bench = Bench("a")
    bench.faults.line(WATCH, lambda line: [1e6, line])
    async with bench.listed():
        assert PAGE_SECONDS <= asyncio.get_running_loop().time() < PAGE_SECONDS + 5


@virtual
async def test_a_page_that_never_arrives_is_requested_again():
    bench = Bench("a", streams_lists=False)
    async with bench.following() as handler:
        bench.faults.answer(WATCH, Response(422, status(422, "Invalid", "")))
        bench.faults.answer(WATCH, 1e6)
        await handler.until(lambda: handler.lists == 1)
        assert PAGE_SECONDS <= asyncio.get_running_loop().time() < PAGE_SECONDS + 5


# -- what is gone ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("as_event", [True, False])
@virtual
async def test_after_410_a_new_list_reports_only_differences(as_event):
    """The 410 comes as an HTTP status or in an ERROR event. Known objects stay until the new list arrives."""
    async with listed("kept", "changed", "gone") as (bench, handler):
        bench.server.stop()
        bench.put("changed", address="10.0.0.2")
        bench.server.delete("Pod", "shop", "gone")
        bench.put("new")
        bench.server.compact()
        if not as_event:
            bench.faults.answer("/api/v1/namespaces", 0.0)
            bench.faults.answer(WATCH, Response(410, status(410, "Expired", "too old")))
        bench.server.start()
        handler.events.clear()
        await handler.until(lambda: handler.lists == 2)
        assert sorted(handler.events) == ["+changed", "+new", "-gone"]
        assert handler.objects == {"kept": "10.0.0.1", "changed": "10.0.0.2", "new": "10.0.0.1"}


@virtual
async def test_objects_stay_if_the_api_server_loses_its_data():
    async with listed("a", "b") as (bench, handler):
        backup = bench.server.storage.snapshot()
        bench.server.stop()
        bench.server.lose_etcd()
        bench.server.start()
        await asyncio.sleep(600)
        assert handler.events == ["+a", "+b"]
        assert "istio-system" in handler.problem
        bench.server.stop()
        bench.server.storage.restore(backup)
        bench.server.start()
        await handler.until(lambda: handler.problem == "")
        assert handler.events == ["+a", "+b"]


@virtual
async def test_the_objects_of_a_new_cluster_replace_the_old_ones():
    async with listed("a", "b") as (bench, handler):
        bench.server.stop()
        bench.server.lose_etcd()
        bench.server.start()
        bench.server.storage.version += 10_000  # versions alone would not show that the cluster is new
        bench.server.put(kinds.namespace("istio-system"))
        bench.put("b", address="10.0.0.7")
        await handler.until(lambda: handler.objects == {"b": "10.0.0.7"})


class LostBeforeListing(Scripted):
    """Once `armed` is set, this API server loses its etcd data just before the next list of Pods."""

    def __init__(self, bench):
        super().__init__()
        self._bench = bench
        self.armed = False
        self.backup = bench.server.storage.snapshot()

    async def before(self, method, path):
        if self.armed and method == "GET" and path == WATCH:
            self.armed = False
            self.backup = self._bench.server.storage.snapshot()
            self._bench.server.storage.empty()
        return await super().before(method, path)


@virtual
async def test_objects_stay_if_the_api_server_loses_its_data_during_a_list():
    bench = Bench(streams_lists=False)
    faults = bench.faults = bench.transport.faults = LostBeforeListing(bench)
    bench.put("a")
    async with bench.listed() as handler:
        faults.armed = True
        faults.answer(WATCH, Response(410, status(410, "Expired", "too old")))
        bench.server.restart()
        await asyncio.sleep(60)
        assert not faults.armed
        assert handler.events == ["+a"]
        bench.server.storage.restore(faults.backup)
        await handler.until(lambda: handler.problem == "" and handler.lists >= 2)
        assert handler.events == ["+a"]


@virtual
async def test_a_server_that_was_restored_from_a_backup_is_listed_again():
    bench = Bench("a")
    backup = bench.server.storage.snapshot()
    bench.server.storage.version += 100
    async with bench.following() as handler:
        bench.put("b")
        await handler.until(lambda: "b" in handler.objects)
        bench.server.stop()
        bench.server.storage.restore(backup)
        bench.server.start()
        await handler.until(lambda: handler.objects.keys() == {"a"})


# -- watches ---------------------------------------------------------------------------------------------


@virtual
async def test_a_broken_watch_continues_where_it_stopped():
    async with listed("a") as (bench, handler):
        bench.put("b")
        await handler.until(lambda: "b" in handler.objects)
        bench.server.restart()
        bench.put("c")
        await handler.until(lambda: "c" in handler.objects)
    assert handler.lists == 1
    assert handler.events == ["+a", "+b", "+c"]
    assert len(bench.watches()) == 2


@virtual
async def test_watches_end_by_themselves_at_different_times():
    bench = Bench()
    async with bench.following():
        await asyncio.sleep(3600)
    times = [int(query["timeoutSeconds"]) for query in bench.watches()[1:]]
    assert len(set(times)) > 3
    assert max(times) < SILENCE_SECONDS
    lists = [query for _, _, query in bench.server.requests if '"limit": "1"' in query]
    assert 6 <= len(lists) <= 12, "lists read from etcd, so they must stay rare"
    versions = {query["resourceVersion"] for query in bench.watches()[1:]}
    assert versions == {str(bench.server.storage.version)}


@virtual
async def test_a_silent_watch_is_replaced_within_30_seconds():
    async with listed() as (bench, handler):
        bench.faults.line(WATCH, lambda line: [1e6, line])
        bench.put("a")  # its event never arrives
        began = asyncio.get_running_loop().time()
        await handler.until(lambda: "a" in handler.objects)
        assert SILENCE_SECONDS <= asyncio.get_running_loop().time() - began < 30
        assert handler.lists == 1


@pytest.mark.parametrize(
    "mangled",
    [
        lambda line: [line[:40]],
        lambda _line: [b"\xff\x00"],
        lambda _line: [b"<html>bad gateway</html>"],
        lambda _line: [error_event(500, "InternalError", "etcd has no leader")],
        lambda _line: [ApiUnreachableError("reset")],
    ],
)
@virtual
async def test_after_an_unreadable_line_the_watch_continues_without_a_loss(mangled):
    async with listed() as (bench, handler):
        bench.faults.line(WATCH, mangled)
        bench.put("a")
        await handler.until(lambda: "a" in handler.objects)
        assert handler.events == ["+a"]
        assert handler.lists == 1


@virtual
async def test_an_event_that_can_never_be_read_causes_a_new_list():
    async with listed("a") as (bench, handler):
        for _ in range(10):
            bench.faults.line(WATCH, lambda _line: [b"\xff\x00"])
        bench.put("b")
        await handler.until(lambda: handler.lists == 2)
        assert handler.events == ["+a", "+b"]


@virtual
async def test_repeated_events_are_reported_once():
    async with listed() as (bench, handler):
        for _ in range(2):
            bench.faults.line(WATCH, lambda line: [line, line])
        bench.put("a")
        bench.server.delete("Pod", "shop", "a")
        await handler.until(lambda: "-a" in handler.events)
        assert handler.events == ["+a", "-a"]


@virtual
async def test_an_event_of_unknown_order_causes_a_new_list():
    async with listed() as (bench, handler):
        held = []
        bench.faults.line(WATCH, lambda line: held.append(line) or [])
        bench.faults.line(WATCH, lambda line: [line, held[0]])
        bench.put("a")
        bench.put("b")
        await handler.until(lambda: handler.lists == 2)
        assert handler.objects.keys() == {"a", "b"}


# -- refusals --------------------------------------------------------------------------------------------


@pytest.mark.parametrize("code", [429, 500, 503])
@virtual
async def test_the_reflector_waits_as_long_as_the_server_asks(code):
    bench = Bench("a")
    bench.faults.answer(WATCH, Response(code, b"later", retry_after=11.0))
    async with bench.listed():
        assert asyncio.get_running_loop().time() >= 11.0


@virtual
async def test_the_reflector_waits_as_long_as_an_error_event_asks():
    bench = Bench()
    error = json.loads(error_event(429, "TooManyRequests", "later"))
    error["object"]["details"] = {"retryAfterSeconds": 7}
    bench.faults.line(WATCH, lambda _line: [json.dumps(error).encode()])
    async with bench.listed():
        assert asyncio.get_running_loop().time() >= 7.0


@virtual
async def test_lasting_failures_are_reported_and_so_is_their_end():
    bench = Bench("a")
    bench.faults.answer(WATCH, ApiUnreachableError("refused"))
    async with bench.listed() as handler:
        assert handler.problems == []
        bench.server.stop()
        await handler.until(lambda: handler.problem != "")
        assert "refused" in handler.problem
        bench.server.start()
        await handler.until(lambda: handler.problem == "")


@virtual
async def test_forbidden_kinds_are_reported_at_once_and_watched_once_allowed():
    bench = Bench("a")
    bench.server.forbidden = {("watch", "pods"), ("list", "pods")}
    async with bench.following() as handler:
        await handler.until(lambda: "Forbidden" in handler.problem)
        await asyncio.sleep(100)
        assert handler.lists == 0
        bench.server.forbidden = set()
        await handler.until(lambda: handler.lists == 1)
        assert handler.problem == ""


@virtual
async def test_a_watch_continues_without_the_right_to_list_namespaces():
    async with listed("a", "b") as (bench, handler):
        bench.server.forbidden = {("list", "namespaces")}
        bench.server.restart()
        bench.put("c")
        await handler.until(lambda: "c" in handler.objects)
        bench.server.delete("Pod", "shop", "a")
        await handler.until(lambda: "a" not in handler.objects)
        await asyncio.sleep(2000)  # several watches end and start again in this time
        bench.put("d")
        await handler.until(lambda: "d" in handler.objects)
        bench.server.stop()
        bench.server.delete("Pod", "shop", "b")
        bench.server.compact()
        bench.server.start()
        await handler.until(lambda: 'cannot list resource "namespaces"' in handler.problem)
        await asyncio.sleep(100)
        assert handler.lists == 1
        assert "b" in handler.objects
        bench.server.forbidden = set()
        await handler.until(lambda: handler.lists == 2)
        assert "b" not in handler.objects
        assert handler.problem == ""


@virtual
async def test_a_lasting_failure_is_reported_once():
    bench = Bench()
    bench.server.forbidden = {("watch", "pods"), ("list", "pods")}
    async with bench.following() as handler:
        await asyncio.sleep(1000)
        assert len(handler.problems) == 2, handler.problems  # one for the watch, then one for the list


@virtual
async def test_expired_credentials_remove_nothing_and_are_reported():
    async with listed("a", "b") as (bench, handler):
        bench.server.refuse_tokens = True
        bench.server.restart()
        await handler.until(lambda: "401 Unauthorized" in handler.problem)
        await asyncio.sleep(300)
        bench.server.delete("Pod", "shop", "b")
        assert handler.objects.keys() == {"a", "b"}
        bench.server.refuse_tokens = False
        await handler.until(lambda: handler.problem == "" and handler.objects.keys() == {"a"})
        assert handler.lists == 1


# -- kinds that need not be there ------------------------------------------------------------------------


def define_entries(bench):
    for each in kinds.DEFINED:
        bench.server.define(each)
    bench.server.put(kinds.service_entry("e", "e.example"))


@virtual
async def test_a_kind_that_is_not_installed_is_empty_and_checked_again():
    bench = Bench()
    bench.server.undefine("serviceentries", "networking.istio.io")
    async with bench.listed(ENTRIES) as handler:
        assert handler.problem == ""
        before = len(bench.server.requests)
        await asyncio.sleep(100)
        assert 10 <= len(bench.server.requests) - before <= 100 / ABSENT_SECONDS[0] + 1
        define_entries(bench)
        await handler.until(lambda: "e" in handler.objects, seconds=ABSENT_SECONDS[1] + 5)


@virtual
async def test_an_older_version_of_a_kind_is_accepted():
    bench = Bench()
    bench.server.undefine("serviceentries", "networking.istio.io")
    (entries,) = [each for each in kinds.DEFINED if each.kind == "ServiceEntry"]
    bench.server.define(type(entries)(entries.group, "v1beta1", entries.plural, entries.kind))
    bench.server.put({**kinds.service_entry("e", "e.example"), "apiVersion": "networking.istio.io/v1beta1"})
    async with bench.following(ENTRIES) as handler:
        await handler.until(lambda: "e" in handler.objects)


@virtual
async def test_a_404_alone_removes_no_objects():
    bench = Bench()
    bench.server.put(kinds.service_entry("e", "e.example"))
    async with bench.listed(ENTRIES) as handler:
        bench.server.compact()
        bench.server.restart()
        path = "v1/serviceentries"
        bench.faults.answer(path, Response(404, status(404, "NotFound", "not found")), times=8)
        await handler.until(lambda: bool(handler.problems))
        assert "does not serve" in handler.problems[0]
        await handler.until(lambda: handler.problem == "" and handler.lists > 1)
        assert handler.events == ["+e"]


@virtual
async def test_objects_are_removed_with_their_definition():
    bench = Bench()
    bench.server.put(kinds.service_entry("e", "e.example"))
    async with bench.listed(ENTRIES) as handler:
        bench.server.stop()
        bench.server.undefine("serviceentries", "networking.istio.io")
        bench.server.start()
        await handler.until(lambda: handler.events == ["+e", "-e"])


@virtual
async def test_without_the_right_to_read_definitions_no_objects_are_removed():
    bench = Bench()
    bench.server.forbidden = {("get", "customresourcedefinitions")}
    bench.server.undefine("serviceentries", "networking.istio.io")
    async with bench.listed(ENTRIES) as handler:
        define_entries(bench)
        await handler.until(lambda: "e" in handler.objects)
        bench.server.stop()
        bench.server.storage.delete("serviceentries.networking.istio.io", ("shop", "e"))
        bench.server.undefine("serviceentries", "networking.istio.io")
        bench.server.start()
        await asyncio.sleep(200)
        assert handler.events == ["+e"]
        assert handler.problem


@virtual
async def test_a_404_for_a_kind_of_kubernetes_removes_no_objects():
    """A 404 for Pods means a broken server, not an empty cluster."""
    async with listed("a") as (bench, handler):
        bench.server.compact()
        bench.server.restart()
        bench.faults.answer(WATCH, Response(404, b"404 page not found"), times=6)
        await handler.until(lambda: bool(handler.problems))
        await handler.until(lambda: handler.problem == "")
        assert handler.events == ["+a"]


@virtual
async def test_a_404_of_a_proxy_for_a_kind_and_its_definition_removes_no_objects():
    bench = Bench()
    bench.server.put(kinds.service_entry("e", "e.example"))
    async with bench.listed(ENTRIES) as handler:
        bench.server.compact()
        bench.server.restart()
        bench.faults.answer("serviceentries", Response(404, b"404 page not found"), times=8)
        await asyncio.sleep(600)
        assert handler.events == ["+e"]
        assert handler.problems
        assert handler.problem == ""


@virtual
async def test_other_tasks_run_while_many_lines_are_read():
    Slice.clock = count().__next__  # each look takes a whole slice; `virtual` restores the clock
    bench = Bench(*(f"p{number}" for number in range(500)))
    turns = []

    async def other():
        while True:
            turns.append(asyncio.get_running_loop().time())
            await asyncio.sleep(0)

    task = asyncio.ensure_future(other())
    async with bench.following() as handler:
        await handler.until(lambda: handler.lists == 1)
    task.cancel()
    assert len(turns) > 500


# -- quiet kinds, and versions -----------------------------------------------------------------------------


@virtual
async def test_a_kind_without_events_is_not_a_failure(monkeypatch):
    """API servers up to 1.30 send no bookmarks for such a kind. peerd keeps watching, without a new list."""
    monkeypatch.setattr(server, "BOOKMARK_SECONDS", 1e9)
    bench = Bench("a", streams_lists=False)
    async with bench.listed() as handler:
        for _ in range(3600):
            await asyncio.sleep(1)
            assert bench.transport.streams == 1
        assert handler.lists == 1
        bench.put("b")
        await handler.until(lambda: "b" in handler.objects, seconds=1)
    assert handler.problems == []


@pytest.mark.parametrize("others", ["1", "999999999"])
@virtual
async def test_versions_of_other_kinds_do_not_matter(others):
    """Each kind can have its own etcd (--etcd-servers-overrides), so its versions are independent."""
    bench = Bench("a")
    real = bench.transport.request

    async def request(method, path, **options):
        answer = await real(method, path, **options)
        if path != "/api/v1/namespaces":
            return answer
        tree = json.loads(answer.body)
        tree["metadata"]["resourceVersion"] = others
        return Response(answer.status, json.dumps(tree).encode())

    bench.transport.request = request
    async with bench.following() as handler:
        await asyncio.sleep(6 * 3600)
        assert handler.lists == 1
        assert handler.problems == []
