"""The objects of an ordinary chart, whose Service selects web Pods and workers."""

from tests.real.pods import cpu, named, pod_spec

CHART, WEB, WORKER = "chart", "chart-web", "chart-worker"
LEFT_WITHIN = 10
"""The seconds after which no call may fail, once a cluster has only workers."""


def _pod(cluster, name, ports):
    declared = [{"name": port, "containerPort": number} for port, number in ports.items()]
    spec = pod_spec("witness", cluster.context, resources=cpu("25m"), ports=declared)
    tree = named("v1", "Pod", name, {CHART: "yes", "component": name})
    return tree | {"spec": spec | {"terminationGracePeriodSeconds": 0}}


def web(cluster):
    return _pod(cluster, WEB, {"web": 8080, "metrics": 9090})


def worker(cluster):
    return _pod(cluster, WORKER, {"metrics": 9090})


def service(labels):
    ports = [
        {"name": "http", "port": 80, "targetPort": "web"},
        {"name": "http-metrics", "port": 9090, "targetPort": "metrics"},
    ]
    return named("v1", "Service", CHART, labels) | {"spec": {"selector": {CHART: "yes"}, "ports": ports}}
