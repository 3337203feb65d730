"""What automatically linked clusters announce about each other (api/peering/v1/README.md, §8.4)."""

import re
from base64 import b64decode, b64encode

from peerd.limits import MEMBER_BYTES, TOLD_GATEWAYS, hit
from peerd.model.federation import DataPlaneAddress, Member
from peerd.model.resource import DecodeError
from peerd.peering.core.resources import decode_member, member_payload
from peerd.peering.core.syntax import syntax_error

CAPABILITY = "linking"
"""A cluster lists this capability in its PeerInfo if it links automatically, and so is a member."""

VIEW_CAPABILITY = "view"
"""A cluster lists this capability if it shows its state to operators of other clusters."""

_HOST = re.compile(r"[A-Za-z0-9.:-]{1,253}")


def member_error(name: str, member: Member) -> str:
    """Return what is wrong with a peer's data about another cluster, or the empty string."""
    if name != member.cluster:
        return "the resource name must be the cluster id that the resource contains"
    if error := syntax_error(member):
        return error
    if not 0 < len(member.addresses) <= TOLD_GATEWAYS.value:
        return f"it has {len(member.addresses)} addresses, but must have 1 to {TOLD_GATEWAYS.value}"
    return next((f"{each.value!r:.80} is no address" for each in member.addresses if not _valid(each)), "")


def _valid(address: DataPlaneAddress) -> bool:
    ports = 0 < address.port < 65_536 and 0 <= address.control_port < 65_536
    return ports and address.type in {"IPAddress", "Hostname"} and _HOST.fullmatch(address.value) is not None


def encode_introduction(member: Member) -> str:
    return b64encode(member_payload(member)).decode()


def decode_introduction(text: str) -> Member | None:
    """Return a dialler's description of itself; None if the description is missing or unreadable."""
    if len(text) > MEMBER_BYTES.value:
        hit(MEMBER_BYTES)
        return None
    try:
        return decode_member(b64decode(text, validate=True)) if text else None
    except ValueError, DecodeError:
        return None
