"""The types that all parsers of configuration files return: keys and values, each with its file and line."""

from typing import NamedTuple

from lab.plan.settings.formats.text_files import TextFile


class Entry(NamedTuple):
    """One setting of a file, with its key as that file spells it."""

    key: str
    value: str
    file: TextFile
    line: int  # 0 for a value that the file implies

    @property
    def where(self) -> str:
        """The file and the line, for messages."""
        return self.file.where(self.line)


class Part(NamedTuple):
    """The settings of one node, topic or client, by their names in a plan, and the file to which others belong."""

    file: TextFile
    entries: dict[str, Entry]

    def value(self, name: str, default: str = "") -> str:
        """Return the value of a setting."""
        return self.entries[name].value if name in self.entries else default

    def where(self, name: str) -> str:
        """Return the place of a setting, or the file if that lacks it."""
        return self.entries[name].where if name in self.entries else self.file.where()


class FormatError(ValueError):
    """A file cannot be read. The text quotes nothing of it, since any line may have a password."""

    def __init__(self, where: str, words: str) -> None:
        super().__init__(words)
        self.where = where
