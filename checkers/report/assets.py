"""Loads the templates, style and scripts of the HTML reports (folder `page`), and packs the data for the scripts."""

import base64
import hashlib
import re
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any, Final

import jinja2
import msgspec
from markupsafe import Markup

from checkers.text.escaping import template_text

_FOLDER: Final = Path(__file__).parent / "page"
_VIEWER: Final = ("data", "text", "history/data", "history/lanes", "history/panel", "history/viewer")
_CLUSTER: Final = ("cluster/states", "cluster/picture", "cluster/steps", "cluster/lanes", "cluster/log")
_RUN: Final = (*_VIEWER, "run", "view", "chart", "timeline", *_CLUSTER, "keys", "details", "list", "main")
_ZLIB_LEVEL: Final = 5  # the default takes twice as long, and saves 2 %


@dataclass(frozen=True, slots=True)
class Assets:
    """The style and the scripts, which are the same in every page. `policy` lists the digests of the scripts for the
    Content-Security-Policy: a browser runs no others."""

    style: Markup
    scripts: tuple[Markup, ...]
    policy: Markup

    def members(self) -> dict[str, Any]:
        """Return the members by name, for a template."""
        return {"style": self.style, "scripts": self.scripts, "policy": self.policy}


@cache
def templates() -> jinja2.Environment:
    """Return the templates of the pages, which escape every text."""
    return jinja2.Environment(
        loader=jinja2.FileSystemLoader(Path(__file__).parent),
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        finalize=template_text,
        trim_blocks=True,
        lstrip_blocks=True,
    )


@cache
def assets() -> Assets:
    """Return the style and the scripts of a run's page."""
    library = f"/*\n{_read('uplot/LICENSE')}*/\n{_read('uplot/uPlot.iife.min.js')}"
    return _assets(("uplot/uPlot.min", "report", "history/history", "cluster/cluster"), (library,), _RUN)


@cache
def theme() -> str:
    """Return the style that all pages share."""
    return _read("report.css")


@cache
def history_assets() -> Assets:
    """Return the style and the scripts of the page of a history that was checked against a model."""
    return _assets(("report", "history/history"), (), (*_VIEWER, "history/main"))


@cache
def still_assets() -> Assets:
    """Return the style and the scripts of a page that shows the clusters of several runs, each at one instant."""
    names = ("data", "text", "run", "timeline", "cluster/states", "cluster/picture", "cluster/steps", "cluster/stills")
    return _assets(("report", "cluster/cluster"), (), names)


def packed_run(report: bytes) -> Markup:
    """Return the packed data in a run's page, from which `still_assets` draw; empty if the page has none."""
    found = re.search(rb'id="run-data">([A-Za-z0-9+/=]+)<', report)
    return Markup(found[1].decode() if found else "")


def _assets(styles: tuple[str, ...], libraries: tuple[str, ...], names: tuple[str, ...]) -> Assets:
    """Read the files. The scripts of brokerlab are joined into one function, so that they share their names."""
    own = "\n".join(_read(f"{name}.js") for name in names)
    scripts = (*libraries, f'(() => {{\n"use strict";\n{own}}})();\n')
    digests = (base64.b64encode(hashlib.sha256(script.encode()).digest()).decode() for script in scripts)
    return Assets(
        style=Markup("".join(_read(f"{name}.css") for name in styles)),
        scripts=tuple(Markup(script) for script in scripts),
        policy=Markup(" ".join(f"'sha256-{digest}'" for digest in digests)),
    )


def _read(name: str) -> str:
    return (_FOLDER / name).read_text(encoding="utf-8")


def pack_data(data: Mapping[str, Any]) -> Markup:
    """Return data as compressed JSON in base64, which the browser unpacks without a library."""
    text = msgspec.json.encode(data, enc_hook=lambda array: array.tolist())
    return Markup(base64.b64encode(zlib.compress(text, _ZLIB_LEVEL)).decode())
