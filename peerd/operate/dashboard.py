"""Forward a local port to the status page of one replica. The port stays open when the Pod is replaced."""

import asyncio
from collections.abc import Callable

from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import Replica, find_replicas, running_replicas
from peerd.operate.errors import NotDoneError
from peerd.operate.port_forward import PortForward, RequestError

_CHECK_SECONDS = 5.0


async def forward_page(
    cluster: Cluster, port: int, opened: Callable[[str], None], tell: Callable[[str], None]
) -> None:
    """Forward the local *port* to the status page until cancelled. If *port* is 0, a free port is used.

    *opened* is called with the page's address as soon as the page answers. *tell* receives messages for the
    operator.

    Raises:
        NotDoneError: there is no running peerd, or it does not show the page.
        OSError: the port is in use.
        ApiError, ApiUnreachableError: at the start, the API server refuses or does not answer.
    """
    replica = (await running_replicas(cluster))[0]
    address = ""
    while True:
        async with PortForward(
            cluster.credentials, replica.namespace, replica.name, replica.port, local_port=port
        ) as forward:
            port = forward.port
            if not address:
                address = f"http://127.0.0.1:{port}/"
                await _check(forward, replica)
                opened(address)
            tell(f"{address} shows Pod {replica.namespace}/{replica.name} of {cluster.context}")
            replica = await _successor(cluster, replica)


async def _check(forward: PortForward, replica: Replica) -> None:
    """Request the page once. If that fails, report why: a browser would only show a closed connection."""
    where = f"Pod {replica.namespace}/{replica.name}"
    try:
        await forward.request("GET", "/")
    except RequestError as error:
        raise NotDoneError(f"{where}: the page cannot be reached: {error}") from error


async def _successor(cluster: Cluster, replica: Replica) -> Replica:
    """Wait until *replica* is gone, and return another running replica."""
    while True:
        await asyncio.sleep(_CHECK_SECONDS)
        try:
            present = await find_replicas(cluster)
        except ApiError, ApiUnreachableError:
            continue  # the connection to the Pod may still work
        if present and (replica.namespace, replica.name) not in {
            (each.namespace, each.name) for each in present
        }:
            return present[0]
