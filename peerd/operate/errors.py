"""Errors of the operators' commands."""

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from peerd.kube.base import ApiError
from peerd.kube.permissions import refused_right

Attempt = Callable[[], AbstractContextManager[None]]
"""Returns a context manager that catches and reports an error. The command continues with other clusters."""


class NotDoneError(Exception):
    """The command is not possible, or did not succeed in time. The message has the reason and the fix."""


def explain(error: Exception) -> str:
    missing = refused_right(str(error))
    return f"{error}; ask for the right to {missing.right}" if missing else str(error)


@contextmanager
def refusals_of(where: str) -> Iterator[None]:
    try:
        yield
    except ApiError as error:
        raise NotDoneError(f"{where}: {explain(error)}") from error
