"""Watches the log of peerd in a run: errors are violations, and nothing is printed."""

import gc
import logging
from contextlib import contextmanager

import structlog

from tests.simulation.guarantees import NO_ERRORS
from tests.simulation.history import Violation
from tests.simulation.loop import current_process

_PROVOKED = {"IstiodFlagsWrong", "TakeoverHeadless", "PodsDistrustUs"}
"""Mistakes of users that scenarios make on purpose."""


@contextmanager
def watched_logs(fail, expected):
    """Report each logged error to *fail* as a violation, unless *expected* returns true for it.

    Garbage collection is off meanwhile, because it would take a fifth of a seed's time. The collector runs
    once at the end, so that asyncio logs the exceptions that were never retrieved.
    """
    before = structlog.get_config()

    def see(_logger, method, event):
        is_error = method in {"error", "exception", "critical"} and event.get("code") not in _PROVOKED
        if is_error and not expected(current_process(), event):
            fail(Violation(NO_ERRORS, f"logged: {dict(event)}"))
        raise structlog.DropEvent

    class Handler(logging.Handler):
        def emit(self, record):
            fail(Violation(NO_ERRORS, f"logged: {record.getMessage()} {record.exc_info}"))

    handler = Handler(logging.ERROR)
    root = logging.getLogger()
    root.addHandler(handler)
    structlog.configure(processors=[see], wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    gc.disable()
    try:
        yield
    finally:
        gc.collect(0)
        gc.enable()
        structlog.configure(**before)
        root.removeHandler(handler)
