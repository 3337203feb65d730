"""Pods outside ambient, on the first node of an installed cluster. A Pod may have a real Istio sidecar.

serve(mesh, shell, "ratings")                                     # plain
serve(mesh, shell, "ratings", sidecar=istioctl, hbone=False)      # with a sidecar that does not accept HBONE
"""

import json
import sys
from pathlib import Path

from tests.support.builders.kube_objects import kube_object
from tests.support.rigs.installed import images
from tests.support.rigs.installed.ambient import APPLICATION, Ambient, AmbientPod
from tests.support.rigs.installed.controllers import NODE
from tests.support.rigs.installed.pods import Pod
from tests.support.rigs.installed.shell import Shell

_IMAGE = "example.com/application"
_STATISTICS = {"inclusionSuffixes": ["no_filter_chain_match"]}
_INJECT = {  # file -> ConfigMap, key and istioctl flag, as in istioctl's help
    "inject.yaml": ("istio-sidecar-injector", "config", "injectConfigFile"),
    "values.json": ("istio-sidecar-injector", "values", "valuesFile"),
    "mesh.yaml": ("istio", "mesh", "meshConfigFile"),
}
_FILES = "".join(
    f"kubectl get configmap {name} --namespace istio-system --output jsonpath='{{.data.{key}}}' > {file}\n"
    for file, (name, key, _) in _INJECT.items()
)
_OPTIONS = " ".join(f"--{option} {file}" for file, (_, _, option) in _INJECT.items())


def serve(
    mesh: Ambient,
    shell: Shell,
    name: str,
    sidecar: Path | None = None,
    *,
    hbone: bool = True,
    **labels: str,
) -> AmbientPod:
    """Make a Service of namespace shop with one Pod, which answers `<name> in <cluster>`.

    Args:
        sidecar: the path of `istioctl`, which injects the sidecar; None for a plain Pod.
        hbone: whether the sidecar accepts HBONE, as in Istio's profile `ambient`.
        labels: the labels of the Service.
    """
    images.OTHERS[_IMAGE] = images.Image((sys.executable, "-c", APPLICATION), {"PATH": images.PATH}, 1000, {})
    metadata = {"ISTIO_META_ENABLE_HBONE": str(hbone).lower(), "ISTIO_META_DNS_CAPTURE": "true"}
    annotations = {
        "proxy.istio.io/config": json.dumps({"proxyMetadata": metadata, "proxyStatsMatcher": _STATISTICS}),
        "sidecar.istio.io/nativeSidecar": "false",  # the kubelet of these clusters has no native sidecars
    }
    container = {"name": "application", "image": f"{_IMAGE}:1", "args": [f"{name} in {mesh.name}"]}
    spec = {"nodeName": NODE, "serviceAccountName": name, "containers": [container]}
    path = shell.directory / f"{name}.json"
    manifest = kube_object("Pod", name, "shop", labels={"app": name}, annotations=annotations, spec=spec)
    path.write_text(json.dumps(manifest))
    add = f"{_FILES}{sidecar} kube-inject {_OPTIONS} --filename" if sidecar else "cat"
    shell.run(f"{add} {path} | kubectl apply --filename -")
    mesh.share(name, "shop", **labels)

    def ready() -> Pod | None:
        return next((pod for pod in list(mesh.cluster.pods.values()) if pod.name == name and pod.ready), None)

    return mesh.enter(mesh.cluster.until(ready, f"Pod {name} is ready"))
