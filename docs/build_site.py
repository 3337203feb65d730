"""Build the manual as a site with search: `make docs`. A broken link or anchor fails the build.

The site has the repository's layout, so relative links work in both. Links to source files lead to
REPOSITORY_URL, such as https://example.com/peerd/blob/main. Without that variable, they become text.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import yaml

_ROOT = Path(__file__).resolve().parents[1]
_PAGES = (
    "*.md",
    "docs/**/*.md",
    "api/**/*.md",
    "examples/*/*.md",
    "tests/simulation/*.md",
    "tests/real/*.md",
)
_FILES = (*_PAGES, "docs/images/*", "docs/site.css")
_LINK = re.compile(r'\[([^][]+)\]\((?!https?:)([^)#\s]+)(?: "(\w+)")?\)')
_DEFINITION = re.compile(r"^\[(\w+)\]: (.+)$", re.MULTILINE)
_REDIRECT = """<!doctype html><title>peerd</title>
<script>location.replace("{page}" + location.hash)</script>
<a href="{page}">Continue to the page</a>
"""


def build(site: Path) -> int:
    """Write the site into the new folder *site*. Return the generator's exit code."""
    files = {path.relative_to(_ROOT) for pattern in _FILES for path in _ROOT.glob(pattern)}
    with TemporaryDirectory() as folder:
        for file in files:
            copy = Path(folder, "pages", file)
            copy.parent.mkdir(parents=True, exist_ok=True)
            if file.suffix == ".md":
                copy.write_text(_with_source_links(file, files), "utf-8")
            else:
                shutil.copy(_ROOT / file, copy)
        settings = yaml.safe_load((_ROOT / "docs/site.yaml").read_text("utf-8"))
        Path(folder, "mkdocs.yml").write_text(yaml.safe_dump({**settings, "nav": _navigation()}))
        if code := subprocess.call([sys.executable, "-m", "zensical", "build", "--strict"], cwd=folder):
            return code
        shutil.copytree(Path(folder, "site"), site)
    for file in files:
        if file.suffix == ".md" and file.name != "README.md":
            _write_redirect(site / file)
    return 0


def _with_source_links(page: Path, files: set[Path]) -> str:
    def replace(link: re.Match[str]) -> str:
        text, target, test = link.groups()
        path = Path(os.path.normpath(page.parent / target))
        if not (_ROOT / path).exists():
            sys.exit(f"{page} links to {target}, which does not exist")
        if path in files:
            return link[0]
        title = f"{path}::{test}" if test else path
        if url := os.environ.get("REPOSITORY_URL"):
            return f'[{text}]({url}/{path} "{title}")'
        return f'<abbr title="{title}">{text}</abbr>'

    text = (_ROOT / page).read_text("utf-8")
    for label, target in _DEFINITION.findall(text):
        text = text.replace(f"][{label}]", f"]({target})")
    return _LINK.sub(replace, _DEFINITION.sub("", text))


def _navigation() -> list[object]:
    navigation: list[object] = [{"Home": [{"Overview": "README.md"}, {"All pages": "docs/README.md"}]}]
    for part in (_ROOT / "docs/README.md").read_text("utf-8").split("\n## ")[1:]:
        pages = [{title: os.path.normpath(f"docs/{page}")} for title, page, _ in _LINK.findall(part)]
        navigation.append({part.partition("\n")[0]: pages})
    return navigation


def _write_redirect(address: Path) -> None:
    """Serve a page under its path in the repository too, because alerts and messages print that."""
    address.mkdir()
    (address / "index.html").write_text(_REDIRECT.format(page=f"../{address.stem}/"))


if __name__ == "__main__":
    sys.exit(build(Path(sys.argv[1])))
