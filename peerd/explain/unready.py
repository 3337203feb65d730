"""Why a Pod is not ready. `explain`, `check`, `test` and the commands that install all say it this way."""

from peerd.explain.facts import Tree, condition, dig
from peerd.model.record import Record

_PULL_ERRORS = frozenset({"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"})
_STARTING = frozenset({"ContainerCreating", "PodInitializing"})


class PodState(Record, frozen=True):
    """The state of a Pod that is not ready."""

    text: str  # the end of a sentence that begins with the Pod's name
    has_failed: bool = False  # otherwise it may only need time
    is_running: bool = False  # so its log says more than its Events
    missing_image: str = ""


def why_unready(pod: Tree, warning: str = "") -> PodState:
    """Return the first cause in the status of *pod*. Its last *warning* Event is added to a vague one."""
    status = pod.get("status") or {}
    if dig(pod, "metadata", "deletionTimestamp"):
        return PodState("is stopping")
    if (scheduled := condition(pod, "PodScheduled")).get("status") == "False":
        return PodState(_told("has no node", scheduled.get("message") or scheduled.get("reason")))
    if status.get("reason"):  # such as Evicted; its containers then say only that they were killed
        return PodState(_told("has ended", status["reason"], status.get("message")), has_failed=True)
    unfinished = [
        container
        for container in status.get("initContainerStatuses") or ()
        if dig(container, "state", "terminated", "exitCode") != 0
    ]
    for container in (*unfinished, *(status.get("containerStatuses") or ())):
        if failure := _failure(container):
            return failure
    if status.get("phase") == "Running":
        detail = warning or condition(pod, "Ready").get("message")
        return PodState(_told("fails its readiness check", detail), is_running=True)
    has_ended = status.get("phase") in {"Failed", "Succeeded"}
    return PodState(_told("has ended" if has_ended else "has not started yet", warning), has_failed=has_ended)


def _failure(container: Tree) -> PodState | None:
    state = dig(container, "state", "waiting") or dig(container, "state", "terminated")
    if not state or state.get("reason") in _STARTING:
        return None
    reason, message = state.get("reason", "Unknown"), state.get("message")
    if reason in _PULL_ERRORS:
        text = _told(f"cannot pull the image {container['image']}", message)
        return PodState(text, has_failed=True, missing_image=container["image"])
    return PodState(_told(f"has container {container['name']} in state {reason}", message), has_failed=True)


def _told(*parts: str | None) -> str:
    return ": ".join(part.strip() for part in parts if part)
