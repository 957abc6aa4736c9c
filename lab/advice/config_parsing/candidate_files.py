"""Picks, by their names, those of a user's files that may hold a broker's configuration."""

import re
from collections.abc import Sequence
from typing import Final

from lab.plan.settings.formats.text_files import TextFile

_NO_CONFIGURATION: Final = re.compile(
    r"(?:^|/)(?:readme|license|notice|changelog|dockerfile|makefile)[^/]*$|\.(?:md|rst|adoc|html|log|sh|bash|bat|cmd"
    r"|ps1|env|py|java|kt|go|js|ts|cs|rb|php|xml|toml|tf|j2|jinja2?|tpl|tmpl|template|erb|example|sample|csv)$",
    re.IGNORECASE,
)


def candidates(files: Sequence[TextFile]) -> list[TextFile]:
    """Return the files that may be configuration files: no documents, programs, scripts and templates. A file that
    stands alone was named by the user, and counts whatever it is called."""
    return [file for file in files if len(files) == 1 or may_be_configuration(file)]


def may_be_configuration(file: TextFile) -> bool:
    """Return whether the name of a file is not that of a document, a program, a script or a template."""
    return _NO_CONFIGURATION.search(file.path.name or file.name) is None


def may_be_json(file: TextFile) -> bool:
    """Return whether a file is meant to be JSON. One with a comment in front is, too, and gets a refusal."""
    return file.name.lower().endswith(".json") or file.text.lstrip().startswith(("{", "["))
