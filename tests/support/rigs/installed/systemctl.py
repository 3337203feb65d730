"""A stand-in for `systemctl` on a machine without systemd. It runs the units that `peerd machine add` writes.

The process id and the log of a long-running service are files in `/etc/systemd/running`.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

_UNITS = Path("/etc/systemd/system")
_RUNNING = Path("/etc/systemd/running")


def settings(unit: str) -> list[tuple[str, str]]:
    lines = (_UNITS / unit).read_text().splitlines()
    return [(key, value) for key, equals, value in (line.partition("=") for line in lines) if equals]


def execute(unit: str, key: str) -> None:
    """Run the commands of *key*, such as ExecStart, with the unit's environment and restrictions."""
    for command in _commands(unit, key):
        subprocess.run(command, env=_environment(unit), check=True, timeout=90)


def _commands(unit: str, key: str) -> list[list[str]]:
    options = settings(unit)
    bounds = [value for name, value in options if name == "CapabilityBoundingSet"]
    limits = ["setpriv", "--no-new-privs"] if ("NoNewPrivileges", "yes") in options else []
    if bounds:
        words = (f"+{each.removeprefix('CAP_').lower()}" for each in bounds[0].split())
        limits += [f"--bounding-set=-all,{','.join(words)}"]
    return [[*limits, *value.split()] for name, value in options if name == key]


def _environment(unit: str) -> dict[str, str]:
    files = [value for key, value in settings(unit) if key == "EnvironmentFile"]
    lines = [line for file in files for line in Path(file).read_text().splitlines()]
    return {"PATH": os.environ["PATH"], **dict(line.split("=", 1) for line in lines)}


def start(unit: str) -> None:
    """Start a service, and wait until systemd would consider it started."""
    if ("Type", "oneshot") in settings(unit):
        execute(unit, "ExecStart")
        return
    _RUNNING.mkdir(exist_ok=True)
    (command,) = _commands(unit, "ExecStart")
    with (_RUNNING / f"{unit}.log").open("ab") as log:
        process = subprocess.Popen(
            command,
            env=_environment(unit),
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    (_RUNNING / f"{unit}.pid").write_text(str(process.pid))
    try:
        execute(unit, "ExecStartPost")
    except subprocess.SubprocessError:
        stop(unit)
        raise


def stop(unit: str) -> None:
    file = _RUNNING / f"{unit}.pid"
    os.kill(int(file.read_text()), signal.SIGKILL)
    file.unlink()
    execute(unit, "ExecStopPost")


def restart(unit: str) -> None:
    stop(unit)
    start(unit)


def main(verb: str, *words: str) -> None:
    """Run `link PATH…`, `enable --now`, `disable --now`, `is-enabled`, `start`, `stop`, `try-restart`."""
    names = [word for word in words if not word.startswith("-")]
    if verb == "link":
        _UNITS.mkdir(parents=True, exist_ok=True)
        for path in map(Path, names):
            (_UNITS / path.name).symlink_to(path)
        return
    for name in names:
        enabled = _UNITS / f"{name}.enabled"
        if verb == "is-enabled":
            sys.exit(not enabled.exists())
        elif verb == "enable":
            enabled.touch()
        elif verb == "disable":
            enabled.unlink(missing_ok=True)
        if name.endswith(".timer"):
            assert settings(name.replace(".timer", ".service")), "a timer needs a service of the same name"
        else:
            {"enable": start, "start": start, "disable": stop, "stop": stop, "try-restart": restart}[verb](
                name
            )


if __name__ == "__main__":
    main(*sys.argv[1:])
