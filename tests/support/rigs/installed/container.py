"""One container: a command in namespaces of its own, with only the settings of its Pod's manifest.

Its root file system holds this machine's programs and libraries (read-only), and the mounted volumes. The
command is process 1. Seccomp and the limits of memory and CPU are not simulated.
"""

import contextlib
import os
import re
import signal
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.support.rigs.installed.images import ROOT, Image

Tree = Mapping[str, Any]
_VARIABLE = re.compile(r"\$(\$|\(([-._a-zA-Z0-9]+)\))")

_ENTER = r"""
set -eu
root=$1 links=$2 mounts=$3; shift 3
mount -t tmpfs -o mode=755 container "$root"
mkdir -p "$root"/proc "$root"/sys "$root"/dev/shm "$root"/etc "$root"/run "$root"/var "$root"/tmp
chmod 1777 "$root"/tmp
ln -s ../run "$root"/var/run
for each in bin sbin lib lib32 lib64; do
  if [ -L /$each ]; then cp -P /$each "$root"/$each; elif [ -d /$each ]; then links="$links
/$each /$each"; fi
done
mount -t proc proc "$root"/proc
mount -t sysfs -o ro sysfs "$root"/sys 2>/dev/null || true
mount -t tmpfs -o mode=1777 shm "$root"/dev/shm
for each in null zero full random urandom; do
  touch "$root"/dev/$each; mount --bind /dev/$each "$root"/dev/$each
done
ln -s /proc/self/fd "$root"/dev/fd
ln -s /proc/self/fd/1 "$root"/dev/stdout
ln -s /proc/self/fd/2 "$root"/dev/stderr
echo "$links" | while read -r here there; do
  [ -n "$here" ] || continue
  [ -d "$there" ] && mkdir -p "$root$here" || { mkdir -p "$(dirname "$root$here")"; touch "$root$here"; }
  mount --bind "$there" "$root$here"; mount -o remount,bind,ro "$root$here"
done
echo "$mounts" | while read -r mode here there; do
  [ -n "$mode" ] || continue
  mkdir -p "$root$here"; mount --bind "$there" "$root$here"
  [ "$mode" = rw ] || mount -o remount,bind,ro "$root$here"
done
[ "$READ_ONLY" = 0 ] || mount -o remount,ro "$root"
exec chroot "$root" setpriv --pdeathsig=KILL $IDENTITY env -i "$@"
"""


class Container:
    """A process that was started as a container of a Pod.

    Args:
        pod: the Pod's spec.
        namespace: the name of the Pod's network namespace.
        mounts: maps each path in the container to a pair: (`ro` or `rw`, directory on this machine).
        files: maps paths in the container, such as /etc/resolv.conf, to files of this machine.
        scratch: an empty directory.
    """

    def __init__(
        self,
        spec: Tree,
        *,
        pod: Tree,
        image: Image,
        namespace: str,
        environment: Mapping[str, str],
        mounts: Mapping[str, tuple[str, Path]],
        files: Mapping[str, Path],
        scratch: Path,
        log: Path,
    ) -> None:
        self.spec = spec
        self.log = log
        security = {**pod.get("securityContext", {}), **spec.get("securityContext", {})}
        user = security.get("runAsUser", image.user)
        if security.get("runAsNonRoot") and user == 0:
            raise ValueError(f"container {spec['name']} has runAsNonRoot and would run as root")
        given = {**image.environment, **environment}
        command = spec.get("command") or image.entrypoint
        words = [expand(word, given) for word in (*command, *spec.get("args", ()))]
        links = _programs() | {str(here): str(there) for here, there in files.items()} | image.links
        identity = [f"--reuid={user}", f"--regid={security.get('runAsGroup', user)}", "--inh-caps=-all"]
        identity += [f"--groups={security['fsGroup']}"] if "fsGroup" in security else ["--clear-groups"]
        capabilities = security.get("capabilities", {})
        if "ALL" in capabilities.get("drop", ()):
            added = "".join(f",+{each.lower()}" for each in capabilities.get("add", ()))
            identity.append(f"--bounding-set=-all{added}")
        if security.get("allowPrivilegeEscalation") is False:
            identity.append("--no-new-privs")
        with log.open("ab") as output:
            os.chown(log, user, -1)  # so that the command can reopen /dev/stdout
            self._process = subprocess.Popen(
                [
                    *("setpriv", "--pdeathsig=KILL", "nsenter", f"--net=/run/netns/{namespace}"),
                    *("unshare", "--mount", "--pid", "--ipc", "--uts", "--fork", "--kill-child"),
                    *("sh", "-c", _ENTER, "sh", str(scratch), _lines(links.items())),
                    _lines((mode, path, str(there)) for path, (mode, there) in mounts.items()),
                    *("-C", spec.get("workingDir", "/")),
                    *(f"{name}={value}" for name, value in given.items()),
                    *words,
                ],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
                env={
                    "PATH": os.environ["PATH"],
                    "IDENTITY": " ".join(identity),
                    "READ_ONLY": str(int(bool(security.get("readOnlyRootFilesystem")))),
                },
            )

    @property
    def code(self) -> int | None:
        return self._process.poll()

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the command itself. Its parent process only enters the namespaces."""
        pid = self._process.pid
        with contextlib.suppress(OSError, IndexError):
            child = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0]
            os.kill(int(child), number)

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        self._process.kill()
        self._process.wait()


def expand(text: str, environment: Mapping[str, str]) -> str:
    """Expand `$(NAME)` as the kubelet does. `$$(NAME)` and unknown names are not expanded."""
    return _VARIABLE.sub(lambda match: "$" if match[1] == "$" else environment.get(match[2], match[0]), text)


def _programs() -> dict[str, str]:
    """Return the paths of this Python, its packages, and the system files that every program needs."""
    wanted = ["/usr", "/etc/ld.so.cache", str(ROOT), sys.base_prefix, sys.prefix, *sys.path]
    program = Path(sys.executable)
    while program.is_symlink():  # a link may lead through a folder such as ~/.local/bin
        program = program.parent / program.readlink()
        wanted.append(str(program.parent))
    outermost: list[str] = []
    # A folder on the way may be a link too, as pyenv's versions are.
    forms = os.path.abspath, os.path.realpath
    for path in sorted({form(each) for each in wanted if Path(each).exists() for form in forms}):
        if not any(path == each or path.startswith(f"{each}/") for each in outermost):
            outermost.append(path)
    return {path: path for path in outermost}


def _lines(rows: Any) -> str:
    return "\n".join(" ".join(row) for row in rows)
