"""When `peerd gateway` ends, its Envoy ends too. A leftover Envoy is replaced."""

import asyncio
import os
import signal
import sys
import textwrap
from pathlib import Path

import msgspec
import pytest

from peerd.gateway.envoy_bootstrap import ADMIN_SOCKET
from tests.support.rigs.envoys import settings
from tests.support.waiting import until

ENVOY = f"""\
#!{sys.executable} -IS
import os, socket
listener = socket.socket(socket.AF_UNIX)
listener.bind({ADMIN_SOCKET!r})  # fails where another one is there
listener.listen()
open("pid", "w").write(str(os.getpid()))
while True:
    connection = listener.accept()[0]
    asked = connection.recv(1000)
    connection.sendall(b"HTTP/1.1 200 OK\\r\\n\\r\\n")
    connection.close()
    if b"quitquitquit" in asked:
        os.unlink({ADMIN_SOCKET!r})
        break
"""
"""A stand-in for Envoy. Only one process at a time can listen on its admin socket."""

COMPANION = """\
import asyncio, sys
import msgspec
from peerd.gateway.companion import Companion
from peerd.gateway.companion_settings import GatewaySettings

async def main():
    given = msgspec.json.decode(sys.argv[1], type=GatewaySettings)
    companion = Companion(given, None, None, None)
    try:
        await companion.start_envoy()
    except OSError as error:
        sys.exit(str(error))
    await companion.envoy_ended()

asyncio.run(main())
"""


@pytest.fixture
def directory(tmp_path):
    path = Path(settings(tmp_path).directory)
    path.mkdir(exist_ok=True)
    (path / "envoy").write_text(textwrap.dedent(ENVOY))
    (path / "envoy").chmod(0o700)
    return path


async def start(tmp_path):
    given = msgspec.json.encode(msgspec.structs.replace(settings(tmp_path), envoy="./envoy"))
    return await asyncio.create_subprocess_exec(
        sys.executable, "-c", COMPANION, given, stderr=asyncio.subprocess.PIPE
    )


async def envoy_of(directory):
    """Return Envoy's process id once it runs."""
    await until(lambda: (directory / "pid").exists() and (directory / "pid").read_text())
    pid = int((directory / "pid").read_text())
    (directory / "pid").unlink()
    return pid


async def ended(pid):
    await until(lambda: not _runs(pid))


def _runs(pid):
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except OSError:
        return False
    return state != "Z"


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux tells a child that its parent died")
async def test_envoy_ends_with_a_companion_that_is_killed(tmp_path, directory):
    first = await start(tmp_path)
    envoy = await envoy_of(directory)
    first.kill()
    await first.communicate()
    await ended(envoy)
    (directory / ADMIN_SOCKET).unlink()
    second = await start(tmp_path)
    assert _runs(await envoy_of(directory))
    second.kill()
    await second.communicate()


async def test_an_envoy_that_was_left_over_is_ended_first(tmp_path, directory):
    orphan = await asyncio.create_subprocess_exec("./envoy", cwd=directory)
    assert await envoy_of(directory) == orphan.pid
    companion = await start(tmp_path)
    assert await orphan.wait() == 0
    await envoy_of(directory)
    companion.send_signal(signal.SIGKILL)
    await companion.communicate()


async def test_a_second_companion_in_a_directory_is_refused(tmp_path, directory):
    first = await start(tmp_path)
    envoy = await envoy_of(directory)
    second = await start(tmp_path)
    _, errors = await second.communicate()
    assert second.returncode == 1
    assert b"give this one a directory of its own" in errors
    assert _runs(envoy)
    first.kill()
    await first.communicate()
    os.kill(envoy, signal.SIGTERM) if _runs(envoy) else None
