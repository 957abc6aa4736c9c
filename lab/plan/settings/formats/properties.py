"""Reads Java .properties files, with the parser of `nodes`, which reads the same format and cannot import the lab."""

from lab.plan.settings.formats.text_files import Mark, TextFile
from nodes.config.properties import Property, parse_properties

__all__ = ["Property", "java_properties", "parse_properties"]


def java_properties(file: TextFile) -> list[Property]:
    """Return the settings that Java reads from a file, which lack the one behind a byte-order mark. Raises
    ValueError."""
    settings = parse_properties(file.text, inline_comments=False)
    return [setting for setting in settings if setting.line > 1 or file.mark is not Mark.UTF_8]
