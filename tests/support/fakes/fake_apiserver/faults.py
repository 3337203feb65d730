"""Faults between a client and an API server."""

import asyncio
import json
from collections.abc import Callable

from peerd.kube.base import ApiUnreachableError, Response


class Faults:
    """Injects no faults. Subclasses override the steps that should fail."""

    async def before(self, method, path):
        """Called before each request and stream. It can wait, raise, or answer instead of the server."""

    def after(self, _method, _path, answer):
        """Called with each answer. If this raises, the answer is lost, but the request has taken effect."""
        return answer

    async def mangle(self, _path, lines):
        """Return the lines of a watch as the client receives them."""
        async for line in lines:
            yield line


class Scripted(Faults):
    """Faults that a test plans. Each happens once, in order, on a path that contains the given text."""

    def __init__(self):
        self._answers: list[tuple[str, Response | Exception | float]] = []
        self._mangling: list[tuple[str, Callable[[bytes], list[bytes | Exception | float]]]] = []

    def answer(self, path, with_, times=1):
        """Plan the next *times* answers for *path*. *with_* is a response, an exception, or a delay."""
        self._answers += [(path, with_)] * times

    def line(self, path, becomes):
        """Replace the next line of a watch by the list `becomes(line)`.

        Each item of the list is a line to send, a number of seconds to wait, or an exception to raise.
        """
        self._mangling.append((path, becomes))

    async def before(self, _method, path):
        for index, (text, answer) in enumerate(self._answers):
            if text in path:
                del self._answers[index]
                if isinstance(answer, Exception):
                    raise answer
                if isinstance(answer, Response):
                    return answer
                await asyncio.sleep(answer)
                return None
        return None

    async def mangle(self, path, lines):
        async for line in lines:
            for step in self._becomes(path, line):
                if isinstance(step, Exception):
                    raise step
                if isinstance(step, bytes):
                    yield step
                else:
                    await asyncio.sleep(step)

    def _becomes(self, path, line):
        for index, (text, becomes) in enumerate(self._mangling):
            if text in path:
                del self._mangling[index]
                return becomes(line)
        return [line]


class Chaos(Faults):
    """Injects random faults of all kinds, until `calm` is set.

    A request fails with probability *rate*. A line of a watch fails with probability *rate* / `rarer`.
    """

    rarer = 5
    requests: tuple[str, ...] = (
        "slow", "unreachable", "late", "429", "500", "503", "504", "410", "401", "403", "html", "cut"
    )  # fmt: skip
    lines: tuple[str, ...] = (
        "cut", "garbage", "silence", "twice", "again", "swapped", "broken", "ended", "410", "500", "unknown"
    )  # fmt: skip

    def __init__(self, random, rate=0.3):
        self._random = random
        self.rate = rate
        self.calm = False
        self.done: set[str] = set()
        """The kinds of faults that have happened."""

    async def before(self, _method, _path):
        if self.calm or self._random.random() >= self.rate:
            return None
        fault = self._random.choice(self.requests)
        self.done.add(fault)
        match fault:
            case "slow":
                await asyncio.sleep(self._random.uniform(0, 20))
                return None
            case "unreachable":
                raise ApiUnreachableError("connection refused")
            case "late":
                await asyncio.sleep(self._random.uniform(0, 30))
                raise ApiUnreachableError("time-out")
            case "429":
                return Response(429, b"too many", retry_after=self._random.choice((0.0, 1.0, 5.0)))
            case "html":
                return Response(502, b"<html>bad gateway</html>")
            case "cut":
                return Response(200, b'{"metadata":{"resourceVersion":"7"},"items":[{"metad')
            case "410":
                return Response(410, status(410, "Expired", "too old resource version"))
            case _:
                return Response(int(fault), status(int(fault), "Failure", "by chance"))

    async def mangle(self, _path, lines):
        held = None  # a line that is held back until the next line has been sent
        sent = []
        async for line in lines:
            ends = b"initial-events-end" in line
            if held is not None and ends:
                yield held  # the end of a list must come after its items
                held = None
            if ends or self.calm or self._random.random() >= self.rate / self.rarer:
                yield line
                sent = [*sent[-3:], line]
                if held is not None:
                    yield held
                    held = None
                continue
            if held is not None:
                yield held
                held = None
            fault = self._random.choice(self.lines)
            self.done.add(f"line {fault}")
            match fault:
                case "cut":
                    yield line[: len(line) // 2]
                    return
                case "garbage":
                    yield b"\xff\x00 no event"
                case "silence":
                    await asyncio.sleep(100_000)
                case "twice":
                    yield line
                    yield line
                case "again":
                    yield line
                    for each in sent:
                        yield each
                case "swapped":
                    held = line
                case "broken":
                    raise ApiUnreachableError("connection reset")
                case "ended":
                    return
                case "unknown":
                    yield b'{"type":"GREETING","object":{"metadata":{"name":"x"}}}'
                case _:
                    reason = "Expired" if fault == "410" else "InternalError"
                    yield error_event(int(fault), reason, "by chance")
                    return


def status(code, reason, message):
    return json.dumps(_status(code, reason, message)).encode()


def refused(verb, resource, group, namespace):
    """Return the Status of a 403 with RBAC's message; *resource* is `plural/subresource`."""
    plural = resource.partition("/")[0]
    where = f'in the namespace "{namespace}"' if namespace else "at the cluster scope"
    return status(
        403,
        "Forbidden",
        f"{f'{plural}.{group}'.rstrip('.')} is forbidden:"
        f' User "system:serviceaccount:istio-system:peerd" cannot {verb} resource "{resource}"'
        f' in API group "{group}" {where}',
    )


def error_event(code, reason, message):
    return json.dumps({"type": "ERROR", "object": _status(code, reason, message)}).encode()


def _status(code, reason, message):
    return {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "message": message,
        "reason": reason,
        "code": code,
    }
