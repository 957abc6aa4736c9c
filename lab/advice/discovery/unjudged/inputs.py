"""Finds the files from which a script that the audit cannot interpret may take its values."""

import fnmatch
import posixpath
import re
from collections.abc import Collection, Iterator, Sequence
from functools import cached_property
from typing import Final

from lab.advice.discovery.layout import nearness
from lab.advice.discovery.unjudged.forms import files_digest
from lab.advice.discovery.unread import plain_text
from lab.advice.discovery.unread_forms import SCRIPT
from lab.plan.settings.formats.text_files import TextFile

_PATH: Final = re.compile(r"[\w.*/-]+")


class ScriptInputs:
    """The files that scripts name, apart from the ``judged`` ones, whose changes the audit sees by itself."""

    def __init__(self, files: Sequence[TextFile], judged: Collection[str]) -> None:
        """Keep the files of a source. ``judged`` are the names of those that a reader gets."""
        self._files = files
        self._judged = judged
        self._digests: dict[str, str] = {}

    def digest(self, script: TextFile) -> str:
        """Return a checksum of the files that a script names, also through other scripts, so that --baseline notices
        when they change. Empty if it names none."""
        if script.name not in self._digests:
            inputs = {script.name: script}
            waiting = [script]
            while waiting:
                added = {file.name: file for file in self._files_named_by(waiting.pop()) if file.name not in inputs}
                inputs |= added
                waiting += [file for name, file in added.items() if SCRIPT.search(name)]
            del inputs[script.name]
            self._digests[script.name] = files_digest([*inputs.values()]) if inputs else ""
        return self._digests[script.name]

    def _files_named_by(self, script: TextFile) -> Iterator[TextFile]:
        """Yield the files that the paths and wildcards in a script may mean.

        A path often begins with a variable, as in $DIR/conf/a.json, so only its base name is matched. Of several files
        named a.json, those in a folder named conf count, or else those nearest to the script.
        """
        for path in set(_PATH.findall(plain_text(script).replace('"', ""))):
            folder, name = posixpath.split(path)
            parent = posixpath.basename(folder).strip(".")
            if "*" not in name:
                files = self._by_name.get(name, [])
            elif parent or "." in name.strip("."):
                files = [file for known in fnmatch.filter(self._by_name, name) for file in self._by_name[known]]
            else:
                continue
            in_parent = [file for file in files if file.path.parent.name.lower() == parent]
            if in_parent or name == "*":
                yield from in_parent
            elif files:
                shared = [nearness(script.name, [file.name])[0] for file in files]
                most = max(shared)
                yield from (file for file, count in zip(files, shared, strict=True) if count == most)

    @cached_property
    def _by_name(self) -> dict[str, list[TextFile]]:
        """The files that are not judged, by their base names in lower case."""
        by_name: dict[str, list[TextFile]] = {}
        for file in self._files:
            if file.name not in self._judged:
                by_name.setdefault(file.path.name.lower(), []).append(file)
        return by_name
