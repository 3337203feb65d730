"""Types of command line values. An invalid value ends the command with one line and exit code 2."""

import math
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from io import BytesIO
from ipaddress import ip_address
from typing import Any

import click

from peerd.cli.terminal import fail
from peerd.files import read_within
from peerd.model import forms
from peerd.model.units import parse_duration
from peerd.transport.address import check_target, split_address

_DAY = 86_400


class CommaList:
    """Marks the type of a comma-separated list. If such an option is repeated, its values add up."""


class ListText(CommaList, click.types.StringParamType):
    """A list that the command splits itself."""


class _CheckedText(click.ParamType[str]):
    """Text that a subclass checks. It may be empty only if that is the option's default."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:  # noqa: ARG002
        text = str(value)
        return text if param and text == param.default == "" else self.checked(_name_of(param), text)

    def checked(self, option: str, text: str) -> str:
        raise NotImplementedError


class Text(_CheckedText):
    """Text that must match a format from peerd/model/forms.py."""

    name = "text"

    def __init__(self, form: forms.Form) -> None:
        self._form = form

    def checked(self, option: str, text: str) -> str:
        try:
            return forms.read(self._form, option, text)
        except forms.ConfigError as error:
            fail(str(error))


class Address(_CheckedText):
    """A `host:port` to listen on. If *target* is true, it is an address to connect to instead."""

    name = "host:port"

    def __init__(self, *, target: bool = False) -> None:
        self._check: Callable[[str], object] = check_target if target else split_address

    def checked(self, option: str, text: str) -> str:
        try:
            self._check(text)
        except ValueError as error:
            fail(f"{option} {text}: is not an address ({error}); write HOST:PORT")
        return text


class IpAddresses(CommaList, _CheckedText):
    """One IP address, or a comma-separated list of up to *most* addresses."""

    name = "ip"

    def __init__(self, most: int = 1) -> None:
        self._most = most

    def checked(self, option: str, text: str) -> str:
        try:
            count = len([ip_address(address) for address in text.split(",")])
        except ValueError:
            fail(f"{option} {text}: is not an IP address; write it as 10.0.0.1 or fd00::1")
        if count > self._most:
            fail(f"{option} {text}: has {count} addresses; write at most {self._most}")
        return text


class Seconds(click.FloatRange):
    """A duration of at most a day."""

    name = "seconds"

    def __init__(self, *, least: float = 0.0) -> None:
        super().__init__(min=least, max=float(_DAY))

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        seconds: float = super().convert(value, param, ctx)
        if math.isnan(seconds):
            self.fail(f"{value!r} is not a number of seconds.", param, ctx)
        return seconds


class Duration(click.ParamType[float]):
    """A duration of at most a day, such as `90`, `90s`, `2m` or `1h30m`. It is converted to seconds."""

    name = "duration"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:  # noqa: ARG002
        seconds = parse_duration(str(value))
        if seconds is None or seconds > _DAY:
            fail(f"{_name_of(param)} {value}: is not a duration of at most a day; write 90s, 2m or 1h")
        return seconds


class Percent(click.IntRange):
    """A whole number up to 100, with or without `%`."""

    def __init__(self) -> None:
        super().__init__(0, 100)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        value = str(value).removesuffix("%")
        return super().convert(value, param, ctx)


def choice(*words: str) -> click.Choice[str]:
    return click.Choice(words, case_sensitive=False)


class InputFile(click.File):
    """A file or `-`, which is read at once, within the limit. Its path may begin with `~`."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        file = super().convert(forms.with_home(value), param, ctx)
        try:
            with nullcontext() if value == "-" else file:
                content = BytesIO(read_within(file))
        except OSError as error:
            fail(f"{file.name}: cannot be read: {error.strerror}; check that this is the right file")
        content.name = file.name
        return content


class UserPath(click.Path):
    """A path that may begin with `~`."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        return super().convert(forms.with_home(str(value)), param, ctx)


class NonEmptyPath(UserPath):
    """Refuses an empty path. Otherwise an unset shell variable would mean the current directory."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        if not str(value):
            fail(f"{_name_of(param)}: is empty; name a path (is a shell variable unset?)")
        return super().convert(value, param, ctx)


wait_option = partial(click.option, "--wait", "patience", type=Duration())
namespace_option = partial(click.option, "-n", "--namespace", type=Text(forms.NAMESPACE))


def _name_of(param: click.Parameter | None) -> str:
    if param is None:
        return "the value"
    if isinstance(param, click.Option):
        return next(name for name in param.opts if name.startswith("--"))
    return param.human_readable_name.rstrip(".")
