"""`/debug/differences`: the global services whose policies or waypoints differ between clusters."""

from typing import Any

from peerd.limits import DIFFERENCES_PAGE, STATUS_NAMES, hit
from peerd.model.differences import NotCompared
from peerd.status.served_names import ServedNames


def differences_page(names: ServedNames) -> dict[str, Any]:
    """Call this function in a thread.

    `compared` counts the services that at least two clusters were compared for. `services` lists those that
    differ, each with the `policies` of this cluster, and `more` counts the rest. `notCompared` has the number
    of services, and the first of them, for each cluster and reason.
    """
    services: list[dict[str, Any]] = []
    gaps: dict[NotCompared, dict[str, Any]] = {}
    compared, more, room = 0, 0, DIFFERENCES_PAGE.value
    for key in names.keys():  # noqa: SIM118 (it is no dictionary)
        result = names.differences.of(key)
        namespace, _, host = key.partition("/")
        service = f"{namespace}/{host.partition('.')[0]}"
        compared += result.clusters > 1
        for each in result.not_compared:
            gap = gaps.setdefault(
                each, {"cluster": each.cluster, "reason": each.reason, "count": 0, "first": []}
            )
            gap["count"] += 1
            if len(gap["first"]) < STATUS_NAMES.value:
                gap["first"].append(service)
        if result.differences and room <= 0:
            more += 1
        elif result.differences:
            policies = names.differences.applied(service, (each.aspect for each in result.differences))
            services.append(
                {"service": service, "host": host, "differences": result.differences, "policies": policies}
            )
            room -= result.clusters * len(result.differences) + len(policies or ())
    if more:
        hit(DIFFERENCES_PAGE)
    return {"compared": compared, "services": services, "more": more, "notCompared": list(gaps.values())}
