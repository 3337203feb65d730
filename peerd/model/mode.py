"""How peerd shares the work with an istiod: the setting `--mode`."""

from enum import StrEnum

REMOVED_MODES = ("split", "beside", "both")  # stored files and clusters of release 0.12.0 may name them
LEAVE_MODE = "move the cluster to mode standalone or addon while it still runs peerd 0.12.0, then upgrade"


class RunMode(StrEnum):
    """Code asks the properties, so that each place says why the mode matters there."""

    STANDALONE = "standalone"
    ADDON = "addon"
    NO_API_SERVER = "no-api-server"  # only in derivation: standalone, with no cluster to write into

    @property
    def writes_objects(self) -> bool:
        return self is not RunMode.NO_API_SERVER

    @property
    def has_istiod(self) -> bool:
        """Whether an istiod serves all proxies, signs certificates and reads the mirrors of peers."""
        return self is RunMode.ADDON


def refusal_of_removed(mode: object) -> str:
    """Return the message with the upgrade step if *mode* was removed, and otherwise ""."""
    return f"mode {mode} was removed; {LEAVE_MODE}" if mode in REMOVED_MODES else ""
