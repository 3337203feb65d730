"""Read the settings of `peerd serve`. The order of priority is flag, environment, `--config` file, default.

The settings themselves are described in peerd/model/config.py.
"""

import difflib
import ipaddress
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import click

from peerd.cli.parameters import ListText, UserPath
from peerd.files import read_file
from peerd.model import forms
from peerd.model.config import SETTINGS, ServeConfig, Setting
from peerd.model.documents import UnreadableFileError, read_settings, without_duplicates
from peerd.model.forms import ConfigError
from peerd.model.mode import LEAVE_MODE, REMOVED_MODES
from peerd.model.units import parse_duration
from peerd.model.urls import without_secrets
from peerd.sources.choose import choose, is_several
from peerd.transport.address import check_target, split_address

_BY_NAME = {setting.name: setting for setting in SETTINGS}


def options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Decorate a click command with `--config` and one option per setting.

    click lists the defaults and the environment variables in the help, but `resolve` applies them.
    """
    for setting in reversed(SETTINGS):
        notes = {"default": setting.default, "example": setting.example, "env": setting.variable}
        command = click.option(
            f"--{setting.name}",
            setting.field,
            metavar=setting.metavar,
            default=None,
            help=" ".join([setting.help, *(f"[{name}: {text}]" for name, text in notes.items() if text)]),
            type=_type_of(setting),
            shell_complete=_complete(setting.choices) if setting.choices else None,
        )(command)
    return click.option(
        "--config",
        "config_file",
        metavar="FILE",
        type=UserPath(path_type=Path),
        envvar="PEERD_CONFIG",
        show_envvar=True,
        help="A YAML file with any of the options below as keys.",
    )(command)


def _type_of(setting: Setting) -> click.ParamType[Any] | None:
    if setting.kind == "list" or setting.name == "source":
        return ListText()
    return click.Path() if setting.metavar in {"FILE", "DIR"} else None


def _complete(choices: tuple[str, ...]) -> Callable[[click.Context, click.Parameter, str], list[str]]:
    """`click.Choice` is not used, because its errors do not say where the value came from."""
    return lambda _context, _parameter, start: [choice for choice in choices if choice.startswith(start)]


def resolve(
    flags: Mapping[str, str | None], environment: Mapping[str, str], file: Path | None
) -> ServeConfig:
    """Return the effective settings.

    *flags* maps each field name to the text of its flag, or to None if the flag was not given.

    Raises ConfigError: a value is invalid, a required setting is missing, or the file has an unknown key.
    """
    if steering := environment.get("PEERD_STEERING"):  # it must not lose its effect silently
        raise ConfigError("PEERD_STEERING", steering, "was removed", "rename it to PEERD_PROBE_FAILOVER")
    keys = {} if file is None else _read_file(file)
    values: dict[str, Any] = {}
    for setting in SETTINGS:
        flag = flags.get(setting.field)
        if flag is not None:
            values[setting.field] = _read(setting, flag, f"--{setting.name}")
        elif environment.get(setting.variable):
            values[setting.field] = _read(setting, environment[setting.variable], setting.variable)
        elif setting.name in keys:
            values[setting.field] = _read(setting, keys[setting.name], f"{file}: {setting.name}")
        elif setting.required:
            raise ConfigError(
                f"--{setting.name}",
                "",
                "is required",
                f"give --{setting.name} {setting.metavar}, {setting.variable}, or {setting.name} in --config",
            )
    if "global_names" in values:
        values.pop("global_names_if_new", None)
    config = ServeConfig(**values)
    _check_source(config)
    _check_mode(config)
    _check_ca(config)
    _check_loopback(config)
    return config


def _read_file(path: Path) -> dict[str, str]:
    try:
        tree = without_duplicates(read_settings(read_file(path)))
    except OSError as error:
        problem = f"cannot be read: {error.strerror}"
        raise ConfigError("--config", str(path), problem, "name a YAML file") from error
    except UnreadableFileError as error:
        raise ConfigError("--config", str(path), str(error), "correct the file") from error
    if isinstance(tree, dict) and list(tree) == ["settings"]:  # as in the chart's values
        tree = tree["settings"]
    if tree is None:
        return {}
    if not isinstance(tree, dict):
        raise ConfigError("--config", str(path), "is not a mapping", "write one `option: value` per line")
    unknown = sorted(str(key) for key in tree if key not in _BY_NAME)
    if unknown:
        near = difflib.get_close_matches(unknown[0].replace("_", "-"), _BY_NAME, 1)
        hint = f"did you mean {near[0]}?" if near else "see peerd serve --help for the options"
        raise ConfigError("--config", str(path), f"has unknown keys: {', '.join(unknown)}", hint)
    # A key without a value means the default. But clusters with the default id cannot be told apart, and the
    # cause is often a template whose variable was not set.
    given = {key: value for key, value in tree.items() if value is not None or key == "cluster-id"}
    return {
        key: _as_text(_BY_NAME[key], "" if value is None else value, path) for key, value in given.items()
    }


def _as_text(setting: Setting, value: object, path: Path) -> str:
    if "on" in setting.choices and isinstance(value, bool):
        return "on" if value else "off"  # YAML reads `on` and `off` as booleans
    if setting.kind == "list" and isinstance(value, list):
        return ",".join(str(item) for item in value)
    if isinstance(value, (str, int)) and not isinstance(value, bool):
        return str(value)
    problem = f"{setting.name} is {without_secrets(repr(value))}"
    raise ConfigError("--config", str(path), problem, f"write it as {setting.metavar}")


def _read(setting: Setting, text: str, origin: str) -> object:
    """*origin* is the flag, variable or key that *text* came from. A ConfigError names it."""
    if setting.kind == "list":
        return _read_list(setting, text, origin)
    if setting.kind in {"address", "target"}:
        return _read_address(setting, text, origin)
    if setting.kind == "seconds":
        return _read_seconds(setting, text, origin)
    if setting.choices:
        text = text.lower()
    if setting.name == "mode" and text in REMOVED_MODES:
        raise ConfigError(origin, text, "was removed", LEAVE_MODE)
    if setting.choices and text not in setting.choices:
        choices = ", ".join(setting.choices)
        raise ConfigError(origin, text, "is not an allowed value", f"use one of {choices}")
    if setting.form is not None and (text or not setting.may_be_empty):
        text = forms.read(setting.form, origin, text)
    return text == "on" if setting.kind == "switch" else text


def _read_list(setting: Setting, text: str, origin: str) -> tuple[str, ...]:
    items = tuple(text.replace(",", " ").split())
    if setting.form is not None:
        for item in items if items or setting.may_be_empty else ("",):
            forms.check(setting.form, origin, item)
    return items


def _read_address(setting: Setting, text: str, origin: str) -> str:
    try:
        (check_target if setting.kind == "target" else split_address)(text)
    except ValueError as error:
        problem = f"is not an address ({error})"
        raise ConfigError(origin, text, problem, f"write it as {setting.metavar}") from error
    return text


def _read_seconds(setting: Setting, text: str, origin: str) -> int:
    seconds = parse_duration(text) or 0
    if seconds not in range(1, 301):
        problem = "is not a number of seconds from 1 to 300"
        raise ConfigError(origin, text, problem, f"write it as {setting.metavar}")
    return int(seconds)


def _check_source(config: ServeConfig) -> None:
    scheme, colon, path = config.source.partition(":")
    if scheme == "kube" and bool(colon) == bool(path) and "://" not in path and not is_several(path):
        return
    choose(config.source)


def _check_mode(config: ServeConfig) -> None:
    if config.mode.has_istiod and not config.source.startswith("kube"):
        problem = "needs a cluster to write into, and --source names no API server"
        raise ConfigError("--mode", config.mode, problem, "use --source kube")


def _check_ca(config: ServeConfig) -> None:
    if config.ca_addr and config.ca_dir:
        problem = "names an external CA, and --ca-dir gives peerd a CA of its own"
        raise ConfigError("--ca-addr", config.ca_addr, problem, "remove one of the two")
    host = config.ca_addr.rpartition(":")[0].removesuffix(f".{config.cluster_domain}")
    if host == config.own_host:
        problem = "is peerd's own Service"
        raise ConfigError("--ca-addr", config.ca_addr, problem, "name another CA, or leave the setting out")


def _check_loopback(config: ServeConfig) -> None:
    text = config.insecure_plaintext_addr
    if not text:
        return
    host, _ = split_address(text)
    try:
        loopback = host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        loopback = False
    if not loopback:
        raise ConfigError(
            "--insecure-plaintext-addr",
            text,
            "is plaintext without authentication, which is refused for anything but loopback",
            "use 127.0.0.1:PORT, or --xds-addr for other machines",
        )
