"""Checks without a cluster that peerd's charts fit an image and values."""

import shlex
from collections.abc import Iterable, Mapping
from typing import Any

from peerd import __version__
from peerd.model.versions import Version, dotted, numbers, tag_of
from peerd.operate.errors import NotDoneError
from peerd.operate.install import versions
from peerd.operate.oldest_release import OLDEST
from peerd.operate.plan import tools
from peerd.operate.plan.charts import own_charts
from peerd.operate.plan.shell import inline
from peerd.operate.plan.steps import Release


def image_in(values: Mapping[str, Any]) -> str:
    """Return the image that the values of the releases name, or ""."""
    image = values.get("peerd", {}).get("image")
    if not isinstance(image, Mapping) or "repository" not in image:
        return ""
    tagged = f"{image['repository']}:{image.get('tag', '')}".rstrip(":")
    return f"{tagged}@{image['digest']}" if image.get("digest") else tagged


def release_of(image: str) -> Version:
    """Return the release in an image's tag, or none if the tag is not a version."""
    return numbers(tag_of(image), at_start=True, needs_patch=True)


def check_image(image: str) -> str:
    """Return a warning, or "". Raises NotDoneError. A tag that is not a version says nothing."""
    release = release_of(image)
    if release in {(), numbers(__version__)}:
        return ""
    text = (
        f"{image} has the tag of release {dotted(release)}, but this command has the chart of {__version__}"
    )
    fix = "take both from the same release"
    if release < OLDEST:
        raise NotDoneError(f"{text}, for which it is too old; {fix}")
    return f"{text}; {fix}"


def check_values(releases: Iterable[Release]) -> str:
    """Render peerd's own releases. Return a warning, or "". Raises NotDoneError."""
    for release in releases:
        if not (chart := own_charts() / release.chart).is_dir():
            continue
        command = f"helm template {release.name} {shlex.quote(str(chart))} --namespace {release.namespace}"
        try:
            tools.ask(
                f"{command} --kube-version {dotted(versions.KUBERNETES)} --values - {inline(release.values)}"
            )
        except NotDoneError as error:
            if "helm: not found" in str(error):
                return "helm is not on the PATH, so the values were not checked against peerd's charts"
            raise NotDoneError(
                f"{release.name}: the chart refuses these values; correct them: {error}"
            ) from None
    return ""
