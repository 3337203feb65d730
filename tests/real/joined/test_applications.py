"""Databases, streams and nginx work as before when their Services are shared. The servers run in west."""

import itertools
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
import yaml

from tests.real import sample
from tests.real.clusters import NAMESPACE, at_once, until
from tests.real.joined import applications
from tests.real.joined.applications import CLIENTS
from tests.real.joined.streams import listed
from tests.real.joined.team import ROOT
from tests.real.joined.waypoints import applied_in, waypoints
from tests.real.pods import OUTSIDE_MESH, named
from tests.real.with_istiod import shop
from tests.support.rigs.documented import blocks, commands

GUIDE = "docs/apps/databases.md"
SERVICES = [service["metadata"]["name"] for service in applications.services()]
ORDINARY = list(map(shop.ordinary, SERVICES))
BOTH_NAMES = [*ORDINARY, *map(sample.host, SERVICES)]
REPLICAS = "replica", "second"
CALLS_RETURN = 60
"""The seconds of the guarantee "Calls return"."""


def _follow(team, text):
    return team.run(f"cd '{ROOT}'; " + text.replace("-n data", f"-n {NAMESPACE}"))


def _expect_answers(cluster, hosts, seconds=0):
    """Each client must work within so many *seconds*. By default it gets one try."""
    began, failures = time.monotonic(), dict.fromkeys(hosts)
    while failures:
        tried = at_once(lambda host: (host, applications.failure(cluster, host)), failures)
        failures = {host: failure for host, failure in tried if failure}
        assert not failures or time.monotonic() - began < seconds, f"from {cluster}: {listed(failures)}"
    print(f"\n{cluster}: {len(hosts)} names answered within {time.monotonic() - began:.0f} s", end="")


@pytest.fixture(scope="module")
def shared(team):
    """Each application works in west, and only then gets its labels."""
    both = team.east, team.west
    with ExitStack() as stack:
        for cluster in both:
            made = "secret/postgres", "service/postgres", "pod/primary", "pod/replica"
            stack.callback(cluster.kubectl, "delete", *made, "--ignore-not-found", "--now")
        stack.enter_context(team.west.applied(*applications.servers()))
        _follow(team, *commands(GUIDE, "Start a primary"))
        stack.enter_context(applied_in(both, applications.clients(), *applications.services()))
        stack.enter_context(waypoints(both))
        at_once(lambda cluster: shop.ready(cluster, CLIENTS), both)
        _expect_answers(team.west, ORDINARY, 180)
        _follow(team, *commands(GUIDE, "Share the primary"))
        at_once(lambda cluster: cluster.kubectl("label", "service", *SERVICES, "istio.io/global=true"), both)
        _expect_answers(team.east, ORDINARY, 120)
        at_once(lambda cluster: cluster.kubectl("label", "service", *SERVICES, f"{shop.SCOPE}=global"), both)
        _expect_answers(team.east, BOTH_NAMES, 120)
        _expect_answers(team.west, BOTH_NAMES, 120)
        yield team


@pytest.fixture(scope="module")
def replicated(shared):
    """East has the guide's replica, and a second one that uses the global name and the waypoint."""
    second = yaml.safe_load((ROOT / "examples/postgres/replica.yaml").read_text())
    second["metadata"] |= {"name": "second", "namespace": NAMESPACE}
    second["spec"]["containers"][0]["env"][0]["value"] = sample.host("postgres-guarded")
    _sql(shared.west, "primary", "create table orders (number serial)")
    assert "streaming" in _follow(shared, *commands(GUIDE, "Start a replica"))
    with shared.east.applied(second):
        shop.ready(shared.east, "second")
        yield shared


def _sql(cluster, pod, statement):
    return cluster.kubectl("exec", pod, "--", "psql", "-qAtc", statement).split()


def _rows(cluster, pod):
    return set(_sql(cluster, pod, "select number from orders"))


@contextmanager
def _under_writes(team, folder):
    """West commits rows and keys. In the end, east's replicas and its open watches of etcd have them all."""
    written, done = [], threading.Event()

    def write():
        (number,) = _sql(team.west, "primary", "insert into orders default values returning number")
        team.west.kubectl("exec", "etcd", "--", "etcdctl", "put", "order", number)
        written.append(number)

    def keep_writing():
        while not done.wait(2):
            write()

    def have_all():
        rows = (_rows(team.east, pod) for pod in REPLICAS)
        events = (file.read_text().split() for file in folder.iterdir())
        return all(set(written) <= set(seen) for seen in itertools.chain(rows, events))

    with ExitStack() as stack:
        for host in (host for host in BOTH_NAMES if host.startswith("etcd")):
            words = "etcdctl", "--endpoints={host}:2379", "--dial-timeout=10s", "watch", "--rev=1", "order"
            output = stack.enter_context((folder / host).open("w"))
            watch = subprocess.Popen(applications.command(team.east, host, words), stdout=output)
            stack.callback(stack.enter_context(watch).kill)
        write()
        until(have_all, "replicas and watches follow")
        writer = stack.enter_context(ThreadPoolExecutor()).submit(keep_writing)
        stack.callback(done.set)
        yield
        done.set()
        writer.result()
        write()
        until(have_all, "replicas and watches have each write", CALLS_RETURN)
    print(f"\nreplicas and watches have all {len(written)} writes", end="")


def test_each_client_works_at_its_first_try_in_both_clusters_by_both_names(shared):
    _expect_answers(shared.east, BOTH_NAMES)
    _expect_answers(shared.west, BOTH_NAMES)


def test_the_database_sees_the_address_that_the_guide_names(shared):
    def seen_as(service):
        words = "psql", "--host={host}", "--username=postgres", "-Atc", "select host(inet_client_addr())"
        ask = applications.command(shared.east, shop.ordinary(service), words)
        return subprocess.check_output(ask, text=True).strip()

    west, client = shared.west, shared.east.get("pod", CLIENTS)["status"]["podIP"]
    gateway, waypoint = (
        {pod["status"]["podIP"] for pod in west.pods(workload)}
        for workload in (*west.gateways(), west.get("deployment", shop.WAYPOINT))
    )
    assert seen_as("postgres-direct") in ({client} if shared.is_flat else gateway)
    assert seen_as("postgres-guarded") in gateway | waypoint


def test_probes_do_not_count_as_failed_logins(shared):
    """MariaDB blocks a host after 100 connections that end before the login."""
    words = [*applications.MARIADB, "show global status like 'Aborted_connects'"]
    ask = applications.command(shared.east, shop.ordinary("mariadb-direct"), words)
    before = subprocess.check_output(ask, text=True)
    time.sleep(20)
    assert "Aborted_connects" in before
    assert subprocess.check_output(ask, text=True) == before


def test_a_database_outside_the_mesh_is_shared_through_the_cluster_that_reaches_it(shared):
    """A Pod without ztunnel stands in for a managed database. Only west can resolve its name."""
    (pod,) = (each for each in applications.servers() if each["metadata"]["name"] == "redis")
    pod |= named("v1", "Pod", "managed", OUTSIDE_MESH | {"managed": "yes"})
    name = named("v1", "Service", "managed") | {
        "spec": {"selector": {"managed": "yes"}, "ports": [{"port": 6379}]}
    }
    entry = named(
        "networking.istio.io/v1",
        "ServiceEntry",
        "redis-managed",
        shop.BEHIND_WAYPOINT | {shop.SCOPE: "global"},
    )
    entry["spec"] = {
        "hosts": ["redis-managed.example.com"],
        "resolution": "DNS",
        "ports": [{"name": "tcp", "number": 6379, "protocol": "TCP"}],
        "endpoints": [{"address": shop.ordinary("managed")}],
    }
    with shared.west.applied(pod, name, entry):
        _expect_answers(shared.east, [sample.host("redis-managed")], 90)
        _expect_answers(shared.west, [sample.host("redis-managed"), *entry["spec"]["hosts"]], 10)
        _expect_the_guides_policy_to_hold(shared, "redis-managed")


def _expect_the_guides_policy_to_hold(team, entry):
    (text,) = (text for _, text in blocks(GUIDE) if "AuthorizationPolicy" in text)
    for_others = re.sub(r"\bdata\b", NAMESPACE, text).replace("orders", entry)
    with team.west.applied(yaml.safe_load(for_others)):
        until(lambda: applications.failure(team.east, sample.host(entry)), "the policy refuses our client")
        team.west.apply(yaml.safe_load(for_others.replace("shop/sa/web", f"{NAMESPACE}/sa/default")))
        _expect_answers(team.east, [sample.host(entry)], 30)


def test_no_committed_row_is_missing_after_a_cut(replicated, tmp_path):
    east, west, _ = replicated.clusters
    with _under_writes(replicated, tmp_path):
        with replicated.west_cut_off():
            assert all(at_once(lambda host: applications.failure(east, host), ORDINARY))
            committed = _rows(west, "primary")
            assert all(_rows(east, pod) < committed for pod in REPLICAS)
        _expect_answers(east, BOTH_NAMES, CALLS_RETURN)


def test_no_committed_row_is_missing_after_a_rollout_of_the_gateway(replicated, tmp_path):
    with _under_writes(replicated, tmp_path):
        at_once(replicated.west.roll_out, replicated.west.gateways())
        _expect_answers(replicated.east, BOTH_NAMES)
