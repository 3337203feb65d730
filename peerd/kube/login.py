"""Run the credential plug-in of a kubeconfig's user (`exec`), as kubectl does."""

import asyncio
import base64
import json
import os
import subprocess

from peerd.files import read_file
from peerd.kube.kubeconfig import Fields

_GROUP = "client.authentication.k8s.io"
_FOR_PLUGIN = ("server", "tls-server-name", "insecure-skip-tls-verify", "proxy-url", "disable-compression")


async def log_in(plugin: Fields, cluster: Fields) -> Fields:
    """Return the plug-in's credentials as fields of a kubeconfig's user; raises ValueError and OSError.

    The plug-in shares our standard error and, if that is a terminal, our standard input. So the user sees
    its prompt and can answer. There is no time limit, because a person may be logging in.
    """
    for field in ("command", "apiVersion"):
        if not plugin.get(field):
            raise ValueError(f"exec has no {field}")
    command, mode = plugin["command"], plugin.get("interactiveMode")
    is_interactive = mode != "Never" and os.isatty(0)
    if mode == "Always" and not is_interactive:
        raise ValueError(f"exec {command}: has interactiveMode Always, but standard input is no terminal")
    spec: Fields = {"interactive": is_interactive}
    if plugin.get("provideClusterInfo"):
        spec["cluster"] = await asyncio.to_thread(_describe, cluster)
    question = {"kind": "ExecCredential", "apiVersion": plugin["apiVersion"], "spec": spec}
    variables = {each["name"]: str(each.get("value") or "") for each in plugin.get("env") or ()}
    try:
        process = await asyncio.create_subprocess_exec(
            command,
            *map(str, plugin.get("args") or ()),
            env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(question)},
            stdin=None if is_interactive else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
        )
    except OSError as error:
        hint = " ".join(str(plugin.get("installHint") or "install it, or correct the command").split())
        raise ValueError(f"exec {command}: {error.strerror}; {hint}") from error
    try:
        answer, _ = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
    if process.returncode:
        raise ValueError(f"exec {command}: ended with code {process.returncode}")
    return _read_answer(answer, command, plugin["apiVersion"])


def _describe(cluster: Fields) -> Fields:
    described = {key: cluster[key] for key in (*_FOR_PLUGIN, "certificate-authority-data") if key in cluster}
    if "certificate-authority" in cluster:
        roots = read_file(cluster["certificate-authority"])
        described.setdefault("certificate-authority-data", base64.b64encode(roots).decode())
    extensions = {each["name"]: each.get("extension") for each in cluster.get("extensions", ())}
    return {**described, "config": extensions.get(f"{_GROUP}/exec")}


def _read_answer(raw: bytes, command: str, version: str) -> Fields:
    """No error quotes the answer, because it may hold a secret."""
    try:
        answer = json.loads(raw)
        status = answer["status"]
        user = {"token": status["token"]} if status.get("token") else {}
        if status.get("clientCertificateData"):
            pair = {"client-certificate-data": "clientCertificateData", "client-key-data": "clientKeyData"}
            user |= {key: base64.b64encode(status[field].encode()).decode() for key, field in pair.items()}
    except ValueError, LookupError, TypeError, AttributeError:
        user = {}
    if not user:
        raise ValueError(f"exec {command}: printed no ExecCredential with a token, or a certificate and key")
    if answer.get("apiVersion") != version:
        raise ValueError(f"exec {command}: answered with {answer.get('apiVersion')}, not with {version}")
    return user
