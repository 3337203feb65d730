"""Gives a new installation the default of `--global-names-if-new`, and leaves an older one as it is.

The chart cannot decide this, because a sync from Git looks like a first installation. So the first peerd
records its choice in a ConfigMap.
"""

from contextlib import nullcontext, suppress

from peerd.kube.base import ApiError
from peerd.kube.client import KubeClient
from peerd.kube.lease import lease_name
from peerd.kube.resources import (
    CONFIG_MAP,
    DEFAULTS_CONFIG_MAP,
    IMPORTS_CONFIG_MAP,
    ISSUERS_CONFIG_MAP,
    LEASE,
)
from peerd.model.config import GLOBAL_NAMES, ServeConfig
from peerd.model.generated import FIELD_MANAGER, GENERATED_VALUE
from peerd.model.keys import GENERATED_LABEL

_KEY = "global-names"


async def global_names(client: KubeClient, config: ServeConfig) -> str:
    """Return the value of `--global-names` for this installation. Raises ApiError and ApiUnreachableError."""
    if config.global_names_if_new == "on" or not config.mode.has_istiod:
        return config.global_names
    namespace = config.system_namespace
    # Look for the traces first. Another new replica leaves them only after it has written the record.
    traces = (
        (LEASE, lease_name(config.revision)),
        (CONFIG_MAP, IMPORTS_CONFIG_MAP),
        (CONFIG_MAP, ISSUERS_CONFIG_MAP),
    )
    has_run = any([await client.get(resource, namespace, name) for resource, name in traces])
    record = await client.get(CONFIG_MAP, namespace, DEFAULTS_CONFIG_MAP) or {}
    if (recorded := (record.get("data") or {}).get(_KEY)) in GLOBAL_NAMES:
        return str(recorded)
    value = config.global_names if has_run else config.global_names_if_new
    metadata = {
        "namespace": namespace,
        "name": DEFAULTS_CONFIG_MAP,
        "labels": {GENERATED_LABEL: GENERATED_VALUE},
    }
    # An upgrade must go on if an admission policy refuses the record. Its traces give the same answer again.
    with suppress(ApiError) if has_run else nullcontext():
        await client.apply(CONFIG_MAP, {"metadata": metadata, "data": {_KEY: value}}, manager=FIELD_MANAGER)
    return value
