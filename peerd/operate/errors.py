"""Errors of the operators' commands."""

import re
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.permissions import refused_right

FINDINGS = 1
"""Exit code: the command found problems, or did not succeed."""

NOT_ASKED = 3
"""Exit code: a cluster could not be reached, and nothing worse was found."""

PENDING = 4
"""Exit code, only with `--exit-code`: a plan has steps, and nothing stops it."""

Attempt = Callable[[str], AbstractContextManager[None]]
"""Takes a context, and catches and reports an error there. The command continues with other clusters."""


class CommandError(Exception):
    """`context` is that of the cluster which the error is about, once `errors_of` has noted it."""

    context = ""


CLUSTER_ERRORS = CommandError, ApiError, ApiUnreachableError
"""All that a command can meet in one cluster."""


class NotDoneError(CommandError):
    """The command is not possible, or did not succeed in time. The message has the reason and the fix."""

    def __init__(self, message: str, exit_code: int = FINDINGS) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class TooEarlyError(NotDoneError):
    """Nothing is wrong, but the command can go on only at the time `when`."""

    def __init__(self, event: str, when: str) -> None:
        super().__init__(f"{event} at {when}")
        self.when = when


def explain(error: Exception) -> str:
    missing = refused_right(str(error))
    return f"{error}; ask for the right to {missing.right}" if missing else str(error)


def with_context(error: CommandError | ApiError | ApiUnreachableError) -> str:
    """Return the text of an error, which begins with its context unless it names that already."""
    text = explain(error)
    is_named = re.search(rf'(context |cluster "){re.escape(error.context)}(?![-\w.])', text)
    return text if is_named or not error.context else f"context {error.context}: {text}"


@contextmanager
def errors_of(context: str) -> Iterator[None]:
    """Note the *context* in each error that has none yet."""
    try:
        yield
    except CLUSTER_ERRORS as error:
        error.context = error.context or context
        raise


@contextmanager
def refusals_of(where: str, exit_code: int = FINDINGS) -> Iterator[None]:
    """Turn a refusal of the API server into a NotDoneError that begins with *where*."""
    try:
        yield
    except ApiError as error:
        with errors_of(error.context):
            raise NotDoneError(f"{where}: {explain(error)}", exit_code) from error
