"""Applies the `SourceRule` values to source code with ast-grep, which knows no types and follows no variables."""

import functools
import re
from collections.abc import Collection, Iterator, Sequence
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any, Final

from lab.discovery.applications.source_files import SourceFile
from lab.settings.formats.text_files import Place
from lab.systems.config_parsing.libraries import SourceRule
from lab.systems.config_parsing.source_queries import GO, JAVA, JAVASCRIPT, PYTHON, TYPESCRIPT

if TYPE_CHECKING:
    from ast_grep_py import SgNode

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
        self.beyond_limit: set[SourceFile] = set()
        self._left = PARSED_MAX
        self._found: dict[tuple[SourceFile, str], list[Place]] = {}
        self._tree = functools.lru_cache(maxsize=1)(self._parsed)

    def places(self, rules: Sequence[SourceRule], files: Sequence[SourceFile]) -> dict[str, list[Place]]:
        """Return the lines at which each rule finds its call, by the name of the rule."""
        places: dict[str, list[Place]] = {rule.name: [] for rule in rules}
        for file in files:
            for rule in rules:
                if (file, rule.name) not in self._found:  # several applications may share a module
                    self._found[file, rule.name] = [*self._matches(rule, file)]
                places[rule.name] += self._found[file, rule.name]
        return places

    def _matches(self, rule: SourceRule, file: SourceFile) -> Iterator[Place]:
        if file.language not in rule.queries or file in self.beyond_limit:
            return
        if not re.search(rule.cue.encode(), file.raw) or not re.search(rule.receiver.encode(), file.raw):
            return
        if (tree := self._tree(file)) is None:
            return
        receivers = _variables_of_type(rule.receiver, file) if rule.receiver else ()
        config: Any = {"rule": rule.queries[file.language]}
        for match in tree.find_all(config):
            if not rule.receiver or _is_called_on(match, receivers):
                cue = re.search(rule.cue, match.text())  # in a call of several lines, it marks the deciding one
                lines_before = match.text().count("\n", 0, cue.start()) if cue else 0
                yield Place(file.name, file.path, match.range().start.line + lines_before + 1)

    def _parsed(self, file: SourceFile) -> "SgNode | None":
        from ast_grep_py import SgRoot

        if self._left <= 0:
            self.beyond_limit.add(file)
            return None
        self._left -= max(len(file.text), LEAST_CHARGE)
        return SgRoot(file.text, file.language).root()


def _variables_of_type(type_name: str, file: SourceFile) -> set[str]:
    """Return the names that a file declares with a type whose name ends so, or gives a new object of it."""
    names = set()
    for found in re.finditer(rf"(?:{type_name})\b(?:<[^;(){{}}=]{{0,200}}>)?\s*(\w*)", file.code):
        assigned = re.search(r"(\w+)\s*=\s*(?:new\s+|\w+\.)?$", file.code[max(0, found.start() - 100) : found.start()])
        names.add(assigned[1] if assigned else found[1])
    return names - {""}


def _is_called_on(call: "SgNode", names: Collection[str]) -> bool:
    receiver = (call.field("function") or call).field("object")
    return receiver is not None and receiver.text().removeprefix("this.").removeprefix("self.") in names
