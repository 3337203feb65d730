"""`peerd multicluster drain` takes new and open connections away from a cluster."""

import subprocess
import sys
import time
from pathlib import Path

from tests.real import sample
from tests.real.calls import calling


def drain(cluster, option):
    command = [Path(sys.executable).with_name("peerd"), "multicluster", "drain", cluster.context, option]
    return subprocess.Popen(command, stdout=subprocess.PIPE, text=True)


def test_a_pool_leaves_after_the_grace_period_and_no_new_connection_fails(mesh):
    east, west, north = mesh
    with (
        calling(east, sample.SHARED, [west, north]) as caller,
        calling(east, sample.SHARED, [west], "pool") as pool,
    ):
        try:
            with drain(west, "--grace=10s") as command:
                output, began = command.stdout.readline(), time.monotonic()
                output += command.stdout.read()
            time.sleep(max(0, began + 25 - time.monotonic()))
            ended = time.monotonic()
        finally:
            drain(west, "--weight=0").communicate()

    pooled = pool.calls().between(began, ended)
    last, broken = pooled.answered_by(west)[-1], pooled.failed()
    print(f"\n{output}new: {caller.calls()}\npool: {pooled}")
    print(f"connections ended from {broken[0].began - began:.1f} s to {broken[-1].began - began:.1f} s")
    assert command.returncode == 0
    assert output.endswith(": 0\n")
    assert not caller.calls().failed()
    assert broken[0].began - began > 9
    assert max(last.began, broken[-1].began) - began < 20
