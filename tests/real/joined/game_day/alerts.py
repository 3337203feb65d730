"""Compares the alerts with the calls: a lasting failure must fire one, and harmless work must raise none."""

from itertools import groupby

import yaml

from peerd.model.key_values import seconds
from tests.support.oracles.prometheus import ALERTS

PAGING = "PeerdCallsFail", "PeerdServiceDown"
NOTICED_WITHIN = 60
"""Seconds for peerd's probes, one scrape and two evaluations. They add to an alert's delay."""


def due_after(alert):
    """Return for how long calls may fail before the shipped *alert* must fire."""
    (group,) = yaml.safe_load(ALERTS.read_text())["groups"]
    return next(seconds(rule["for"]) for rule in group["rules"] if rule["alert"] == alert) + NOTICED_WITHIN


def outages(calls, longer_than):
    """Return the start and the end of each long time in which all *calls* failed."""
    runs = (list(run) for fails, run in groupby(calls, lambda call: bool(call.error)) if fails)
    return [(run[0].began, run[-1].began) for run in runs if run[-1].began - run[0].began > longer_than]


def is_about(alert, stream):
    """An alert for a peer names no host, and so may be about each stream of its cluster."""
    return alert.labels.get("cluster") == stream.cluster.context and alert.labels.get("host") in {
        None,
        *stream.hosts,
    }


def unnoticed(stream, calls, alerts, names=PAGING):
    """Return the outages of a *stream* for which none of the alerts *names* fired in time."""
    due = max(map(due_after, names))
    fired = [
        one for one in alerts if one.fired and one.labels["alertname"] in names and is_about(one, stream)
    ]
    return [
        (start, end)
        for start, end in outages(calls, due)
        if not any(alert.fired <= start + due and alert.last_seen >= start for alert in fired)
    ]


def raised(alerts, start, end):
    """Return the alerts whose condition began to hold between two times."""
    return [alert for alert in alerts if start <= alert.began < end]


def was_pending(alerts, name, start, end):
    """Return whether the condition of the alert *name* held at some moment between two times."""
    return any(
        one.labels["alertname"] == name and one.began < end and one.last_seen > start for one in alerts
    )
