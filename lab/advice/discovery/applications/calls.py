"""Finds unsafe calls of broker clients in source code with ast-grep, which knows no types and follows no variables.

The queries are the `SourceRule` values of each client library.
"""

import functools
import re
from collections.abc import Collection, Iterator, Sequence
from importlib.util import find_spec
from typing import Any, Final

lazy from ast_grep_py import SgNode, SgRoot

from lab.advice.config_parsing.libraries import SourceRule
from lab.advice.config_parsing.source_queries import GO, JAVA, JAVASCRIPT, PYTHON, TYPESCRIPT
from lab.advice.discovery.applications.source_files import SourceFile
from lab.plan.settings.formats.text_files import Place

PARSED_MAX: Final = 2_000_000
"""So many characters are parsed for one source. Only files count that have the cue of a rule."""
LEAST_CHARGE: Final = 1000
"""Applying the rules to the smallest file takes as long as parsing so many characters."""
PARSED_LANGUAGES: Final = (GO, JAVA, PYTHON, JAVASCRIPT, TYPESCRIPT)


def has_parser() -> bool:
    """Return whether the extra ``source`` is installed."""
    return find_spec("ast_grep_py") is not None


class CallFinder:
    """Finds the unsafe calls of one source, and notes the files that exceed `PARSED_MAX`."""

    def __init__(self) -> None:
        """Begin with the whole budget of `PARSED_MAX`. Only the last syntax tree is kept, since files are searched in
        turn."""
        self.beyond_limit: set[SourceFile] = set()
        self._characters_left = PARSED_MAX
        self._cache: dict[tuple[SourceFile, str], list[Place]] = {}
        self._tree = functools.lru_cache(maxsize=1)(self._parse)

    def places(self, rules: Sequence[SourceRule], files: Sequence[SourceFile]) -> dict[str, list[Place]]:
        """Return the lines in the ``files`` at which each rule finds its unsafe call, by the name of the rule."""
        places: dict[str, list[Place]] = {rule.name: [] for rule in rules}
        for file in files:
            for rule in rules:
                if (file, rule.name) not in self._cache:  # several applications may share a module
                    self._cache[file, rule.name] = [*self._find_calls(rule, file)]
                places[rule.name] += self._cache[file, rule.name]
        return places

    def _find_calls(self, rule: SourceRule, file: SourceFile) -> Iterator[Place]:
        """Yield the lines of one file at which a rule finds its call. The file is parsed only if a quick text search
        suggests that it has one."""
        if file.language not in rule.queries or file in self.beyond_limit:
            return
        if not re.search(rule.cue.encode(), file.raw) or not re.search(rule.receiver.encode(), file.raw):
            return
        if (tree := self._tree(file)) is None:
            return
        receivers = _variables_with_type(rule.receiver, file) if rule.receiver else ()
        config: Any = {"rule": rule.queries[file.language]}
        for match in tree.find_all(config):
            if not rule.receiver or _is_called_on(match, receivers):
                cue = re.search(rule.cue, match.text())  # in a call of several lines, it marks the deciding one
                lines_before = match.text().count("\n", 0, cue.start()) if cue else 0
                yield Place(file.name, file.path, match.range().start.line + lines_before + 1)

    def _parse(self, file: SourceFile) -> SgNode | None:
        """Return the syntax tree of a file. Once `PARSED_MAX` is used up, note the file and return None.

        The limit keeps the audit of a large repository quick.
        """
        if self._characters_left <= 0:
            self.beyond_limit.add(file)
            return None
        self._characters_left -= max(len(file.text), LEAST_CHARGE)
        return SgRoot(file.text, file.language).root()


def _variables_with_type(type_pattern: str, file: SourceFile) -> set[str]:
    """Return the names of a file's variables that are declared with a type, or assigned a new object of it.
    ``type_pattern`` matches the end of the type's name."""
    names = set()
    for mention in re.finditer(rf"(?:{type_pattern})\b(?:<[^;(){{}}=]{{0,200}}>)?\s*(\w*)", file.code):
        text_before = file.code[max(0, mention.start() - 100) : mention.start()]
        assignment = re.search(r"(\w+)\s*=\s*(?:new\s+|\w+\.)?$", text_before)
        names.add(assignment[1] if assignment else mention[1])
    return names - {""}


def _is_called_on(call: SgNode, names: Collection[str]) -> bool:
    """Return whether a method is called on a variable or a field with one of these names."""
    receiver = (call.field("function") or call).field("object")
    return receiver is not None and receiver.text().removeprefix("this.").removeprefix("self.") in names
