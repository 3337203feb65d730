"""One tab of a headless Chromium, driven by the DevTools protocol. It reaches only loopback."""

import asyncio
import base64
import itertools
import os
import shutil
import signal
import subprocess
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory

import aiohttp

_WIDTH, _HEIGHT = 1280, 1220
_START_SECONDS = 240
_FLAGS = (
    "--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-sync",
    "--disable-component-update", "--disable-extensions", "--disable-dev-shm-usage", "--hide-scrollbars",
    "--disable-back-forward-cache", "--no-proxy-server", "--remote-debugging-port=0",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
)  # fmt: skip


class Browser:
    """`console` has the warnings and errors of the present page, such as those of its security policy."""

    def __init__(self, socket):
        self._socket = socket
        self._ids = itertools.count()
        self._is_loaded = False
        self.console = []

    async def send(self, method, **params):
        number = next(self._ids)
        await self._socket.send_json({"id": number, "method": method, "params": params})
        while (message := await self._receive()).get("id") != number:
            pass
        assert "result" in message, message
        assert not message["result"].keys() & {"errorText", "exceptionDetails"}, message
        return message["result"]

    async def _receive(self):
        message = await self._socket.receive_json()
        self._is_loaded |= message.get("method") == "Page.loadEventFired"
        if message.get("method") == "Log.entryAdded":
            entry = message["params"]["entry"]
            if entry["level"] in {"warning", "error"}:
                self.console.append(entry["text"])
        return message

    async def evaluate(self, expression):
        answer = await self.send("Runtime.evaluate", expression=expression, returnByValue=True)
        return answer["result"].get("value")

    async def open(self, url):
        await self._load(self.send("Page.navigate", url=url))

    async def click(self, selector):
        """Click a link or a button, and wait for the next page."""
        await self._load(self.evaluate(f"document.querySelector({selector!r}).click()"))

    async def _load(self, action):
        self._is_loaded, self.console = False, []
        await action
        while not self._is_loaded:
            await self._receive()

    async def resize(self, width=_WIDTH):
        size = {"width": width, "height": _HEIGHT}
        await self.send("Emulation.setDeviceMetricsOverride", **size, deviceScaleFactor=1, mobile=False)

    async def screenshot(self):
        return base64.b64decode((await self.send("Page.captureScreenshot"))["data"])


@asynccontextmanager
async def chromium():
    program = shutil.which("chromium")
    assert program, "chromium is not in your PATH; on Debian, run `apt-get install chromium`"
    as_root = ["--no-sandbox"] if os.geteuid() == 0 else []  # it does not start otherwise
    with TemporaryDirectory(ignore_cleanup_errors=True) as home:
        command = program, *_FLAGS, *as_root, f"--user-data-dir={home}", "about:blank"
        process = await asyncio.create_subprocess_exec(*command, stdin=subprocess.DEVNULL, process_group=0)
        try:
            async with (
                aiohttp.ClientSession() as http,
                http.ws_connect(await _tab(http, process, home)) as socket,
            ):
                browser = Browser(socket)
                await browser.send("Page.enable")
                await browser.send("Log.enable")
                await browser.resize()
                yield browser
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()


async def _tab(http, process, home):
    """Wait until the browser has its first tab, and return the address that drives it."""
    async with asyncio.timeout(_START_SECONDS):
        while process.returncode is None:
            if port := _port(Path(home, "DevToolsActivePort")):
                async with http.get(f"http://127.0.0.1:{port}/json") as answer:
                    for target in await answer.json():
                        if target["type"] == "page":
                            return target["webSocketDebuggerUrl"]
            await asyncio.sleep(0.2)
    raise AssertionError(f"chromium has ended with code {process.returncode}")


def _port(file):
    return file.read_text().partition("\n")[0] if file.exists() else ""
