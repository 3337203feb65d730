"""Stops an upgrade that would refuse a cluster which calls today. `install` sees only the called cluster."""

import asyncio
from contextlib import suppress

from peerd.kube.kubeconfig import CredentialsError
from peerd.operate import linked_from
from peerd.operate.clusters import open_clusters
from peerd.operate.errors import NotDoneError
from peerd.operate.install.preflight import Preflight
from peerd.operate.lost_access import lost_access
from peerd.operate.plan.tools import Tools


def check_callers(preflight: Preflight, tools: Tools) -> None:
    with suppress(NotDoneError, CredentialsError):  # the steps report what is wrong with the cluster
        peerds = "deployments --selector app.kubernetes.io/name=peerd"
        if not preflight.problems and tools.items(peerds, preflight.wanted.namespace):
            asyncio.run(_check(preflight, tools))


async def _check(preflight: Preflight, tools: Tools) -> None:
    contexts = [tools.context] if tools.context else []
    async with open_clusters(tools.kubeconfig, contexts, (preflight.wanted.namespace,)) as clusters:
        for each in await lost_access(clusters):
            text = f"{each.warning.message}; {each.warning.fix}"
            if each.is_chosen:
                preflight.warnings.append(text)
            else:
                namespace = await linked_from.system_namespace(each.called)
                refusal = linked_from.Edit(each.called, namespace, ()).command
                preflight.problems.append(f"{text}. To refuse all such clusters, run `{refusal}`")
