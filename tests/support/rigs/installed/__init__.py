"""Runs what users install. Tests apply objects to a real API server, and the Pods run as local processes.

    internet = Internet()
    west = InstalledCluster(api_server, internet, 1, "203.0.113.7", {"west.example.com": "203.0.113.7"})
    shell = Shell(west, directory)
    shell.run("helm install peerd manifests/charts/peerd --namespace istio-system --create-namespace")
    west.until(lambda: west.ready("peerd"), "peerd is ready")

A container gets only what the rendered chart specifies: its command line, environment, files, user and root
file system (container.py). Each Pod has its own network and the token of its account. This package needs
root and Linux.
"""

from tests.support.rigs.installed.cluster import InstalledCluster
from tests.support.rigs.installed.ends import Ends
from tests.support.rigs.installed.network import Internet, missing
from tests.support.rigs.installed.shell import Shell

__all__ = ["Ends", "InstalledCluster", "Internet", "Shell", "missing"]
