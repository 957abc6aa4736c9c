"""Sphinx's configuration for `make docs`. The site has the same Markdown files that people read in the repository.

Its navigation follows the links of docs/contents.md, so no second table of contents has to be kept.
"""

import re
import runpy
from pathlib import Path
from posixpath import normpath

from sphinx.application import Sphinx

ROOT = Path(__file__).resolve().parents[2]
LINK = re.compile(r"\[([^\]]+)\]\(([^)#\s]+)\)")

project = "brokerlab"
release = runpy.run_path(str(ROOT / "lab/version.py"))["VERSION"]
extensions = ["myst_parser"]
root_doc = "README"
include_patterns = ["*.md", "docs/**", "lab/*.md", "benches/*.md", "checkers/**", "nodes/**", "examples/**", "tests/**"]
exclude_patterns = [".venv", "**/node_modules", "**/.pytest_cache"]
source_suffix = {".md": "markdown"}
myst_heading_anchors = 4
highlight_language = "text"
suppress_warnings = ["toc.not_included", "misc.highlighting_failure"]  # READMEs beside the code; abridged examples
html_theme = "furo"
html_title = f"brokerlab {release}"
html_show_copyright = False
html_copy_source = False
html_static_path = ["site.css"]
html_css_files = ["site.css"]
templates_path = ["."]
html_additional_pages = {"index": "index.html"}


def navigation_of(part: str) -> str:
    """Return the sidebar's section for one part of the manual, given its heading and the text below that."""
    heading, _, text = part.partition("\n")
    pages = "\n".join(dict.fromkeys(normpath(f"docs/{target}") for _, target in LINK.findall(text)))
    return f"\n```{{toctree}}\n:hidden:\n:caption: {heading}\n\n{pages}\n```\n"


def adapt_page(_: Sphinx, name: str, source: list[str]) -> None:
    """Add the navigation to the first page, and turn each link to a folder of the sources into its name."""
    folder = (ROOT / name).parent
    source[0] = LINK.sub(lambda link: link[1] if (folder / link[2]).is_dir() else link[0], source[0])
    if name == root_doc:
        parts = (ROOT / "docs/contents.md").read_text(encoding="utf-8").split("\n## ")[1:]
        source[0] += "".join(map(navigation_of, parts))


def setup(app: Sphinx) -> None:
    """Register `adapt_page`; Sphinx calls this."""
    app.connect("source-read", adapt_page)
