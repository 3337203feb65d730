"""The folder that sets up a machine, as its `/etc/ztunnel` (docs/optional/machines.md)."""

import json
from collections.abc import Mapping
from pathlib import Path

from peerd.files import read_file, text_of
from peerd.identity.machines import TOKEN_SECONDS
from peerd.model.record import Record
from peerd.operate.machines import renewal
from peerd.operate.machines.objects import Machine
from peerd.operate.overview import Overview

PLACE = "/etc/ztunnel"

_MARK = 1337
"""The packet mark of ztunnel's own packets, which must not go through ztunnel again."""


class IstiodAccess(Record, frozen=True):
    """What a machine also needs if istiod serves it. It then renews its token at the API server."""

    cluster: str  # istiod's name for its cluster, which can differ from peerd's
    audiences: tuple[str, ...]
    api_roots: str


class Access(Record, frozen=True):
    """The data that a machine needs to join the mesh. `control_plane` is `HOST:PORT`; `roots` are PEM."""

    control_plane: str
    roots: str
    token: str
    istiod: IstiodAccess | None = None


def files_of(machine: Machine, overview: Overview, access: Access) -> dict[str, str]:
    files = {
        "ztunnel.env": _environment(machine, overview, access),
        "root-cert.pem": access.roots,
        "token": access.token,
        "ztunnel.service": _ZTUNNEL,
        "ztunnel-token.service": _RENEWAL,
        "redirect": _REDIRECT,
    }
    if access.istiod is None:
        return files | {"renew": renewal.AT_PEERD, "ztunnel-token.timer": _timer("hour", "1h")}
    request = {"spec": {"audiences": access.istiod.audiences, "expirationSeconds": TOKEN_SECONDS}}
    return files | {
        "renew": renewal.AT_API_SERVER,
        # Calls to and from a new cluster fail until the machine has its root, so it asks often.
        "ztunnel-token.timer": _timer("five minutes", "5min"),
        "token-request.json": json.dumps(request) + "\n",
        "api-root-cert.pem": access.istiod.api_roots,
    }


def _timer(period_in_words: str, period: str) -> str:
    return _TIMER.format(words=period_in_words, period=period)


def write_folder(folder: Path, files: Mapping[str, str]) -> None:
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    for name, text in files.items():
        path = folder / name
        path.touch(mode=0o600)
        path.chmod(0o600)  # restrict an existing file too, before the text is written
        path.write_text(text)


def read_owner(folder: Path) -> str:
    """Return `NAMESPACE/NAME` of the machine that *folder* belongs to, or "" if there is none."""
    try:
        lines = text_of(read_file(folder / "ztunnel.env"), "replace").splitlines()
    except OSError:
        return ""
    settings = dict(line.split("=", 1) for line in lines if "=" in line)
    return f"{settings.get('POD_NAMESPACE')}/{settings.get('POD_NAME')}"


def _environment(machine: Machine, overview: Overview, access: Access) -> str:
    """Return ztunnel's settings (wire-contract §1.1). The folder's scripts read them, too."""
    host = f"istiod.{overview.system_namespace}.svc"  # the name in the control plane's certificate
    variables = {
        "PROXY_MODE": "dedicated",
        "PROXY_WORKLOAD_INFO": f"{machine.namespace}/{machine.entry}/{machine.account}",
        "XDS_ADDRESS": f"https://{access.control_plane}",
        "CA_ADDRESS": f"https://{access.control_plane}",
        "ALT_XDS_HOSTNAME": host,
        "ALT_CA_HOSTNAME": host,
        "XDS_ROOT_CA": f"{PLACE}/root-cert.pem",
        "CA_ROOT_CA": f"{PLACE}/root-cert.pem",
        "AUTH_TOKEN": f"{PLACE}/token",
        "ISTIO_META_CLUSTER_ID": overview.cluster,
        "NETWORK": machine.network or overview.network,
        "CLUSTER_DOMAIN": overview.cluster_domain,
        "POD_NAMESPACE": machine.namespace,
        "POD_NAME": machine.name,
        "SERVICE_ACCOUNT": machine.account,
        "INSTANCE_IP": machine.address,
        "IPV6_ENABLED": "false",
        "ENABLE_ORIG_SRC": "false",
        "PACKET_MARK": str(_MARK),
        "APPLICATION_PORTS": ",".join(str(port.target) for port in machine.ports),
    }
    if access.istiod is not None:
        variables["ISTIO_META_CLUSTER_ID"] = access.istiod.cluster
        variables["API_SERVER"] = "https://kubernetes.default.svc"
    return "".join(f"{name}={value}\n" for name, value in variables.items())


_ZTUNNEL = f"""\
[Unit]
Description=ztunnel, which connects this machine to the mesh
Wants=network-online.target
After=network-online.target

[Service]
EnvironmentFile={PLACE}/ztunnel.env
ExecStart=/usr/local/bin/ztunnel
ExecStartPost=/bin/sh {PLACE}/redirect on
ExecStopPost=/bin/sh {PLACE}/redirect stop
Restart=always
RestartSec=5
CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW
NoNewPrivileges=yes

[Install]
WantedBy=multi-user.target
"""

_RENEWAL = f"""\
[Unit]
Description=A new token for ztunnel

[Service]
Type=oneshot
EnvironmentFile={PLACE}/ztunnel.env
ExecStart=/bin/sh {PLACE}/renew
"""

_TIMER = """\
[Unit]
Description=A new token for ztunnel, every {words}

[Timer]
OnActiveSec=1min
OnUnitActiveSec={period}
RandomizedDelaySec=5min

[Install]
WantedBy=timers.target
"""

_REDIRECT = """\
#!/bin/sh
# `redirect on`: outgoing TCP connections, DNS queries, and connections to the application's ports go through
# ztunnel. `redirect off`: nothing does. `redirect stop`: the application's ports stay closed while the unit
# is enabled, because no policy would guard them.
set -eu
nat() { iptables -w -t nat "$@"; }
remove() {
  while nat -D "$1" -j "$2" 2>/dev/null; do :; done
  if nat -F "$2" 2>/dev/null; then nat -X "$2"; fi
}

remove OUTPUT ZTUNNEL_OUT
remove PREROUTING ZTUNNEL_NEW
if [ "$1" != on ]; then
  [ "$1" = stop ] && systemctl is-enabled --quiet ztunnel.service || remove PREROUTING ZTUNNEL_IN
  exit 0
fi

# The former rules stay until the new ones apply, so the ports are never open.
nat -N ZTUNNEL_NEW
for port in $(echo "$APPLICATION_PORTS" | tr , ' '); do
  nat -A ZTUNNEL_NEW -p tcp --dport "$port" -m addrtype --dst-type LOCAL -j REDIRECT --to-ports 15006
done
nat -A PREROUTING -j ZTUNNEL_NEW
remove PREROUTING ZTUNNEL_IN
nat -E ZTUNNEL_NEW ZTUNNEL_IN

until curl --silent --fail --output /dev/null http://127.0.0.1:15021/healthz/ready; do sleep 1; done
nat -N ZTUNNEL_OUT
nat -A ZTUNNEL_OUT -m mark --mark "$PACKET_MARK" -j RETURN
for server in $(awk '$1 == "nameserver" && $2 ~ /^[0-9.]+$/ { print $2 }' /etc/resolv.conf); do
  nat -A ZTUNNEL_OUT -d "$server" -p udp --dport 53 -j REDIRECT --to-ports 15053
  nat -A ZTUNNEL_OUT -d "$server" -p tcp --dport 53 -j REDIRECT --to-ports 15053
done
nat -A ZTUNNEL_OUT -o lo -j RETURN
nat -A ZTUNNEL_OUT -p tcp -j REDIRECT --to-ports 15001
nat -A OUTPUT -j ZTUNNEL_OUT
"""
