"""Helpers for objects that charts make."""

import collections
import json


def by_name(objects):
    return {(each["kind"], each["metadata"]["name"]): each for each in objects}


def dry_run(cluster, objects):
    """Check that the API server accepts every object, without unknown or missing fields.

    Accepted objects are cached, because most of them are the same for all chart values.
    """
    accepted = _accepted[cluster]
    for each in objects:
        if (text := json.dumps(each)) not in accepted:
            path = cluster.path(each, collection=True)
            cluster.request("POST", f"{path}?dryRun=All&fieldValidation=Strict", each)
            accepted.add(text)


_accepted = collections.defaultdict(set)  # by API server
