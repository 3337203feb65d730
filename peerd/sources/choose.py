"""Creates the source that `--source` names, unless that source is the API server."""

import re
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from importlib.metadata import entry_points
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from peerd.model.forms import ConfigError, with_home
from peerd.model.urls import shown_url
from peerd.sources.base import Source
from peerd.sources.directory import DirectorySource
from peerd.sources.feed import FeedSource
from peerd.sources.http_feed import read_http
from peerd.sources.joined import JoinedSource

_NEXT = re.compile(r",\s*(?=(?:dir|https?|plugin):)")

PLUGINS = "peerd.sources"
"""The entry point group for plug-ins. A plug-in is a function that takes the text after `plugin:NAME:`."""


def choose(text: str, setting: str = "--source") -> Source:
    """Create the source that *text* names. Commas join several sources.

    Raises ConfigError, which names *setting*.
    """
    parts = _NEXT.split(text)
    if len(parts) > 1 and any(each.partition(":")[0] == "kube" for each in parts):
        fix = "name it alone, and list the others in --inventories"
        raise ConfigError(setting, "kube", "cannot be one of several sources", fix)
    sources = [_choose(each, setting) for each in parts]
    return sources[0] if len(sources) == 1 else JoinedSource(sources)


def is_several(text: str) -> bool:
    return _NEXT.search(text) is not None


def _choose(text: str, setting: str) -> Source:
    scheme, _, rest = text.partition(":")
    match scheme:
        case "dir" if rest:
            rest = with_home(rest)
            if not Path(rest).is_dir():
                fix = "create it, or name a directory of manifests"
                raise ConfigError(
                    setting, shown_url(text) if "//" in text else text, "is not a directory", fix
                )
            return DirectorySource(Path(rest))
        case "http" | "https":
            return FeedSource(_check_url(text, setting), partial(read_http, text))
        case "plugin" if rest:
            name, _, argument = rest.partition(":")
            return FeedSource(f"plugin:{name}", partial(_load(name, setting), argument), url=argument)
    raise ConfigError(
        setting,
        shown_url(text),
        "is not a source",
        "write kube, kube:PATH with a kubeconfig, dir:PATH with a directory of manifests, http://… or https://…,"
        " or plugin:NAME",
    )


def _check_url(text: str, setting: str) -> str:
    """Return the URL for use in diagnostics. Raises ConfigError."""
    shown = shown_url(text)
    try:
        url = urlsplit(text)
        valid = url.hostname and url.port != 0  # `url.port` raises ValueError for a non-numeric port
    except ValueError:
        valid = False
    if not valid:
        raise ConfigError(setting, shown, "is not a URL", "write it like http://HOST:PORT/PATH")
    return shown


def _load(name: str, setting: str) -> Callable[[str], AsyncIterator[Sequence[Any]]]:
    plugins = {each.name: each for each in entry_points(group=PLUGINS)}
    shown = f"plugin:{shown_url(name)}"
    if name not in plugins:
        known = f"use one of {', '.join(sorted(plugins))}" if plugins else "install it next to peerd"
        raise ConfigError(setting, shown, "there is no such plug-in", known)
    try:
        feed: Callable[[str], AsyncIterator[Sequence[Any]]] = plugins[name].load()
    except Exception as error:
        raise ConfigError(setting, shown, f"cannot be loaded: {error}", "correct the plug-in") from error
    return feed
