"""Renders HTML pages about stored runs, in the style of report.html. Each is one file without external resources."""

from functools import cache
from pathlib import Path
from typing import Any, Final
from urllib.parse import quote

import jinja2

from checkers.report.assets import assets
from checkers.safe_files import open_regular
from checkers.text.escaping import template_text
from lab.finished_runs.formatting import count

MARK: Final = '<meta name="generator" content="brokerlab">'
"""Identifies pages that the lab wrote."""
HEAD_BYTES: Final = 1024


def render_page(template: str, **values: Any) -> bytes:
    """Render a template of this folder, or one by its path below `lab`. All values are escaped: they may be users'."""
    return _environment().get_template(template).render(style=assets().style, mark=MARK, **values).encode()


def can_replace(path: Path) -> bool:
    """Whether the lab may write a page to `path`: there is no file yet, or a page of the lab. Raises OSError."""
    try:
        with open_regular(path) as file:
            return MARK.encode() in file.read(HEAD_BYTES)
    except FileNotFoundError:
        return True


def link(path: str) -> str:
    """Return a relative link to a path below the page's folder, with special characters quoted."""
    return "./" + quote(path.encode(errors="surrogateescape"))


@cache
def _environment() -> jinja2.Environment:
    environment = jinja2.Environment(
        loader=jinja2.FileSystemLoader([Path(__file__).parent, Path(__file__).parents[1]]),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        finalize=template_text,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters |= {"count": count, "link": link}
    return environment
