"""Write the facts of a check into a directory, for people without access to the clusters.

No Secret is read. The report includes arguments only for known programs, and values only for known
environment variables. Other arguments and values may hold passwords. At the end, everything that looks like a
token or a private key is removed.
"""

import re
from collections.abc import AsyncIterator, Iterator, Sequence
from pathlib import Path

from peerd import __version__
from peerd.kube.base import ApiError, ApiUnreachableError
from peerd.kube.http import HttpTransport
from peerd.kube.resources import POD
from peerd.model import keys
from peerd.model.documents import write_yaml
from peerd.model.printable import json_lines, printable
from peerd.model.urls import shown_url, without_secrets
from peerd.operate.check import report
from peerd.operate.check.facts import ClusterFacts, Mesh
from peerd.operate.clusters import Cluster
from peerd.operate.control_plane import PageError, find_replicas, read_page, read_paged
from peerd.operate.trees import Tree, conditions, label
from peerd.status.service_conditions import FEDERATED

_LOG_LINES, _LOG_BYTES = "5000", "4194304"

_PROGRAMS = frozenset({"peerd", "envoy", "companion", "identity", "discovery", "istio-proxy", "install-cni"})
_VARIABLES = re.compile(
    "NETWORK|CLUSTER_DOMAIN|XDS_ADDRESS|CA_ADDRESS|ISTIO_META_[A-Z_]+|PILOT_[A-Z_]+|AMBIENT_[A-Z_]+|REVISION|CLUSTER_ID"
)
_ANNOTATIONS = re.compile(r"(?!kubectl\.)([a-z0-9.-]+\.)?(istio\.io|solo\.io|peerd\.io|kubernetes\.io)/.*")
_PLUGIN_ARGUMENT = re.compile(r"(\bplugin:[^:,\s]+):.*", re.DOTALL)
_URL_ARGUMENT = re.compile(r"https?://.*?(?=,(dir|https?|plugin):|\Z)", re.DOTALL | re.IGNORECASE)
_SECRETS = re.compile(
    rb"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|\Z)"
    rb"|eyJ[\w-]{10,}\.[\w-]{10,}\.[\w-]*",
    re.DOTALL,
)

_README = """\
# Report of `peerd check`

Written by peerd {version}. It has no Secrets, tokens or private keys, and only values of environment
variables that peerd and Istio define. It does have IP addresses, and the names of clusters, namespaces,
services and accounts.

| file | content |
| --- | --- |
| `findings.txt`, `findings.json` | the result of all checks |
| `CLUSTER/objects/*.yaml` | Gateways, global Services, and what runs peerd, Istio and the gateways |
| `CLUSTER/pages/POD/*.json` | debug pages of each peerd. `probes.json` has new connections to its peers |
| `CLUSTER/logs/POD.txt` | the last {lines} lines of the log of each peerd |
| `CLUSTER/versions.json` | versions of the API server and of peerd |

{missing}"""


async def write(directory: Path, clusters: Sequence[Cluster], mesh: Mesh, result: report.Report) -> None:
    files: dict[str, bytes] = {
        "findings.txt": "\n".join(report.text(result, symbols=False, verbose=True)).encode(),
        "findings.json": json_lines(report.tree(result)),
    }
    missing: list[str] = []
    for number, (cluster, here) in enumerate(zip(clusters, mesh.clusters, strict=True), 1):
        folder = f"{number}-{_safe(here.name)}"
        files |= {
            f"{folder}/objects/{name}.yaml": write_yaml(trees).encode() for name, trees in _objects(here)
        }
        for replica in here.replicas:
            where = f"{folder}/pages/{_safe(replica.name)}"
            files |= {f"{where}/{name}.json": json_lines(page) for name, page in replica.pages.items()}
            files[f"{where}/probes.json"] = json_lines(replica.probes)
            missing += [f"{here.name}: {problem}" for problem in replica.problems.values()]
        missing += [f"{here.name}: {what}: {why}" for what, why in here.unknown.items()]
        if here.problem:
            missing.append(f"{here.name}: {here.problem}")
            continue
        try:
            async for name, content in _ask(cluster, here):
                if isinstance(content, str):
                    missing.append(f"{here.name}: {name}: {content}")
                else:
                    files[f"{folder}/{name}"] = content
        except (ApiError, ApiUnreachableError) as error:
            missing.append(f"{here.name}: {error}")
    text = "\n".join(("Not included:", "", *(f"- {printable(each)}" for each in dict.fromkeys(missing)), ""))
    files["README.md"] = _README.format(
        version=__version__, lines=_LOG_LINES, missing=text if missing else ""
    ).encode()
    for name, content in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        path.write_bytes(_SECRETS.sub(b"(removed)", content))
        path.chmod(0o600)


def _objects(here: ClusterFacts) -> Iterator[tuple[str, Iterator[Tree]]]:
    yield "gateways", map(_clean, here.objects.get("gateways", ()))
    services = [
        tree
        for tree in here.objects.get("services", ())
        if label(tree, keys.GATEWAY_NAME) or FEDERATED in conditions(tree) or _is_ours(tree)
    ]
    yield "services", map(_clean, services)
    yield "daemonsets", map(_clean, filter(_is_ours, here.objects.get("daemon sets", ())))
    for kind in ("deployments", "pods"):
        listed = [tree for name, trees in here.objects.items() if name.endswith(f" {kind}") for tree in trees]
        yield kind, map(_clean, listed)


def _is_ours(tree: Tree) -> bool:
    template = tree["spec"].get("template", {}).get("metadata", {}).get("labels") or {}
    marks = {**(tree["metadata"].get("labels") or {}), **template}
    programs = {"peerd", "istiod", "ztunnel", "istio-cni", "istio-cni-node"}
    return any(marks.get(name) in programs for name in ("app", "app.kubernetes.io/name", "k8s-app"))


def _clean(tree: Tree) -> Tree:
    """Return an object without the fields that may be secret."""
    kept = ("name", "namespace", "uid", "labels", "generation", "creationTimestamp", "deletionTimestamp")
    metadata = {name: tree["metadata"][name] for name in kept if name in tree["metadata"]}
    notes = tree["metadata"].get("annotations") or {}
    metadata["annotations"] = {name: value for name, value in notes.items() if _ANNOTATIONS.fullmatch(name)}
    spec = dict(tree["spec"])
    if "template" in spec:
        spec["template"] = {"spec": _pod_spec(spec["template"]["spec"])}
    elif "containers" in spec:
        spec = _pod_spec(spec)
    return {"metadata": metadata, "spec": spec, "status": tree.get("status") or {}}


def _pod_spec(spec: Tree) -> Tree:
    kept = "nodeName", "serviceAccountName", "hostNetwork", "priorityClassName", "nodeSelector", "tolerations"
    groups = ("initContainers", "containers")
    return {name: spec[name] for name in kept if name in spec} | {
        group: [_container(each) for each in spec[group]] for group in groups if spec.get(group)
    }


def _container(container: Tree) -> Tree:
    kept = ["name", "image", "ports", "resources"]
    if container["name"] in _PROGRAMS:
        kept += ["command", "args"]
    shown = {name: container[name] for name in kept if name in container}
    for name in shown.keys() & {"command", "args"}:
        shown[name] = [_argument(each) for each in shown[name]]
    shown["env"] = [
        {"name": each["name"]}
        | ({"value": each["value"]} if "value" in each and _VARIABLES.fullmatch(each["name"]) else {})
        for each in container.get("env") or ()
    ]
    return shown


def _argument(text: str) -> str:
    """Remove the secret parts of URLs, and the text that `--source` gives to a plug-in."""
    return _URL_ARGUMENT.sub(lambda match: shown_url(match[0]), _PLUGIN_ARGUMENT.sub(r"\1", text))


async def _ask(cluster: Cluster, here: ClusterFacts) -> AsyncIterator[tuple[str, bytes | str]]:
    """Yield the name and content of each extra file. If reading fails, the content is the error, as a str."""
    transport = HttpTransport(cluster.credentials)
    server = (await transport.request("GET", "/version")).body.decode(errors="replace")
    pages = {each.name: each.pages.get("overview") or {} for each in here.replicas}
    versions = {name: str(page.get("version", "unknown")) for name, page in pages.items()}
    yield "versions.json", json_lines({"kubernetes": server, "peerd": versions})
    if not here.replicas:
        return
    for replica in await find_replicas(cluster):
        for page, read in (("names", read_paged), ("connections", read_page)):
            try:
                content = await read(cluster, replica, page)
                yield f"pages/{_safe(replica.name)}/{page}.json", json_lines(content)
            except PageError as error:
                yield f"page {page}", str(error)
        limited = {"tailLines": _LOG_LINES, "limitBytes": _LOG_BYTES}
        query = {**limited, "container": "peerd", "timestamps": "true"}
        path = POD.path(replica.namespace, replica.name, "log")
        response = await transport.request("GET", path, query=query)
        if response.status == 200:
            yield (
                f"logs/{_safe(replica.name)}.txt",
                without_secrets(response.body.decode(errors="replace")).encode(),
            )
        else:
            yield f"the log of {replica.name}", str(ApiError("read the log", response))


def _safe(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9._-]", "_", name).lstrip(".") or "_"
