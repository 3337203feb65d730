"""Entries as an inventory gives them."""

from tests.support.builders.kube_objects import kube_object


def machine(name="vm", place="shop", labels=None, annotations=None, **spec):
    spec = {"address": "10.0.0.1", "serviceAccount": "legacy"} | spec
    return kube_object("WorkloadEntry", name, place, labels=labels, annotations=annotations, spec=spec)


def named(host="legacy.example.com", name="legacy", place="shop", **spec):
    spec = {"hosts": [host], "resolution": "STATIC", "workloadSelector": {"labels": {"app": "legacy"}}} | spec
    return kube_object("ServiceEntry", name, place, spec=spec)
