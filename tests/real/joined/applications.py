"""Real servers and their own clients, from their official images."""

import os
import subprocess
from typing import NamedTuple

from tests.real.pods import IMAGE, cpu, named, pod_spec
from tests.real.with_istiod import shop

CLIENTS = "clients"
PART_OF = {"part-of": "applications"}


class Application(NamedTuple):
    """The command *client* calls {host}, and must print *answer*. *port* is that of the usual Service."""

    image: str
    port: dict
    server: list[str] | None
    client: list[str]
    answer: str
    idle: tuple[str, ...] = ("sleep", "86400")
    """What the client's container runs between calls."""


def _shell(text):
    return ["sh", "-ec", text]


_MARIADB = """
options="--no-defaults --user=root --datadir=/tmp/data --innodb-log-file-size=8M"
mariadb-install-db $options --skip-test-db
echo "create user if not exists shop identified by 'shop';" > /tmp/init.sql
exec mariadbd $options --socket=/tmp/socket --init-file=/tmp/init.sql
"""
# With a variable in proxy_pass, nginx asks the name server itself: for IPv4 and IPv6, without a search path.
_NGINX = """
resolver=$(awk '/^nameserver/ {print ($2 ~ /:/ ? "[" $2 "]" : $2); exit}' /etc/resolv.conf)
echo "events {} http { resolver $resolver; server { listen 8000;
  location / { proxy_http_version 1.1; proxy_pass http://\\$http_to; } } }" > /tmp/nginx.conf
exec nginx -c /tmp/nginx.conf -e stderr -g 'daemon off;'
"""
MARIADB = ["mariadb", "--host={host}", "--user=shop", "--password=shop", "--connect-timeout=10", "-Ne"]

APPLICATIONS = {
    "mariadb": Application(
        "docker.io/library/mariadb:11.4",
        {"name": "mysql", "port": 3306},
        _shell(_MARIADB),
        [*MARIADB, "select @@hostname"],
        "mariadb",
    ),
    "postgres": Application(
        "docker.io/library/postgres:17",
        {"name": "postgresql", "port": 5432},
        None,  # the guide starts it
        ["psql", "host={host} user=postgres connect_timeout=10", "-Atc", "select pg_is_in_recovery()::text"],
        "false",
    ),
    "redis": Application(
        "docker.io/library/redis:7.4",
        {"name": "redis", "port": 6379},
        ["redis-server", "--protected-mode", "no"],
        ["timeout", "10", "redis-cli", "-h", "{host}", "ping"],
        "PONG",
    ),
    # etcd sends a snapshot as a gRPC stream. Its image has neither a shell nor `sleep`.
    "etcd": Application(
        os.environ.get("PEERD_TEST_ETCD_IMAGE") or "registry.k8s.io/etcd:3.5.21-0",
        {"name": "grpc", "port": 2379},
        ["etcd", "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://etcd:2379"],
        ["etcdctl", "--endpoints={host}:2379", "--command-timeout=10s", "snapshot", "save", "/tmp/{host}"],
        "Snapshot saved",
        ("etcd", "gateway", "start"),
    ),
    "websocket": Application(
        IMAGE,
        {"name": "http", "port": 80, "targetPort": 8080},
        ["websocat", "--text", "--exit-on-eof", "ws-listen:0.0.0.0:8080", "mirror:"],
        _shell("echo there and back | timeout 10 websocat --one-message --no-close ws://{host}"),
        "there and back",
    ),
    "nginx": Application(
        "docker.io/library/nginx:1.28",
        {"name": "http", "port": 80, "targetPort": 8080},
        None,  # nginx is the caller, and our own small server answers
        ["curl", "-fsS", "--max-time", "10", "--header", "to: {host}", "http://127.0.0.1:8000/"],
        "behind nginx",
        tuple(_shell(_NGINX)),
    ),
}


def _pod(name, spec):
    spec = spec | {"terminationGracePeriodSeconds": 0, "enableServiceLinks": False}
    return named("v1", "Pod", name, PART_OF | {"app": name}) | {"spec": spec}


def servers():
    yield _pod("nginx", pod_spec("witness", APPLICATIONS["nginx"].answer))
    for name, each in APPLICATIONS.items():
        if each.server:
            yield _pod(
                name,
                {
                    "containers": [
                        {"name": name, "image": each.image, "command": each.server, "resources": cpu("25m")}
                    ]
                },
            )


def clients():
    """One Pod, with a container for each client."""
    env = [{"name": "PGPASSWORD", "valueFrom": {"secretKeyRef": {"name": "postgres", "key": "password"}}}]
    containers = [
        {"name": name, "image": each.image, "command": each.idle, "env": env, "resources": cpu("10m")}
        for name, each in APPLICATIONS.items()
    ]
    return _pod(CLIENTS, {"containers": containers})


def services():
    """Two Services for each application: `redis-direct`, and `redis-guarded` behind the waypoint."""
    for name, each in APPLICATIONS.items():
        selector = {"app": name} | ({"role": "primary"} if name == "postgres" else {})
        for way, labels in (("direct", {}), ("guarded", shop.BEHIND_WAYPOINT)):
            service = named("v1", "Service", f"{name}-{way}", PART_OF | labels)
            yield service | {"spec": {"selector": selector, "ports": [each.port]}}


def command(cluster, host, words):
    """Return the command that runs *words* in the client of the application at *host*."""
    container = f"--container={host.partition('-')[0]}"
    return cluster.command("exec", CLIENTS, container, "--", *(word.format(host=host) for word in words))


def failure(cluster, host):
    """Call *host* once with its own client. Return what went wrong, or None."""
    application = APPLICATIONS[host.partition("-")[0]]
    try:
        done = subprocess.run(
            command(cluster, host, application.client),
            capture_output=True,
            text=True,
            timeout=30,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return "no answer within 30 s"
    if done.returncode == 0 and application.answer in done.stdout:
        return None
    return repr((done.stdout + done.stderr)[-300:])
