"""Helpers for the objects that Helm charts render."""

import collections
import json


def by_name(objects):
    return {(each["kind"], each["metadata"]["name"]): each for each in objects}


def dry_run(cluster, objects):
    """Check that the API server accepts every object, and finds no unknown or missing fields.

    Accepted objects are cached, because most of them are the same for all chart values.
    """
    accepted = _accepted[cluster]
    for each in objects:
        if (text := json.dumps(each)) not in accepted:
            path = cluster.path(each, collection=True)
            cluster.request("POST", f"{path}?dryRun=All&fieldValidation=Strict", each)
            accepted.add(text)


_accepted = collections.defaultdict(set)  # by API server
