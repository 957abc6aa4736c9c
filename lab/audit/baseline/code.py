"""Compares the deciding lines of the programs and build files of two versions of a source.

A changed line is *not compared*, unless a rule shows that it has become weaker, or that a weak value is repaired.
"""

import contextlib
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import SequenceMatcher
from pathlib import Path
from typing import Final, NamedTuple

from lab.audit.baseline.rules import IN_BASELINE, NOT_COMPARED, PROMISES_LESS, not_compared
from lab.audit.result import Audit
from lab.audit.rule_input import at_places
from lab.discovery.applications import deciding_lines
from lab.discovery.applications.deciding_lines import BUILD_FILE, DATA_FILE, PROGRAM, Code, snake_case
from lab.discovery.applications.deployed import deployed_names, ignored_by_git
from lab.discovery.applications.source_files import is_skipped_file, source_with
from lab.discovery.listing import names_below
from lab.findings.finding import Finding, Severity
from lab.settings.formats.dependencies import version_in
from lab.settings.formats.text_files import Place
from lab.settings.grouping import grouped
from lab.systems.config_parsing.client_values import ClientValue, Evidence
from lab.systems.registry import readers

NEIGHBOURS: Final = 8
"""An acknowledgement has moved if it has changed places with one of so many lines before or after it."""
_ACKNOWLEDGES: Final = re.compile(r"(?<![a-z])(?:x?ack|acknowledge|commit|mark_message|store_offsets?)(?![a-z])\w*\(")
_TO_REVIEW: Final = "review it, or test the application with `lab try`; then pass --accept not-compared"


class _Statement(NamedTuple):
    """A deciding line with its continuation."""

    code: Code
    place: Place
    tokens: tuple[str, ...]


class _Side:
    """The files of one version of a source, and what the rules have found in them."""

    def __init__(self, top: Path, audits: Sequence[Audit]) -> None:
        self.top, self.audits = top, audits
        self.files = dict(_loaded(top))
        inventories = [audit.configuration.inventory for audit in audits if audit.configuration]
        self.uses = [use for inventory in inventories for use in inventory.libraries]
        self.values = [value for use in self.uses for values in use.values.values() for value in values]
        self._weak: dict[tuple[str, int], dict[str, ClientValue]] = {}  # by file and line
        for value in (value for use in self.uses for value in use.weak_values):
            for place in value.places:
                self._weak.setdefault((place.name, place.line), {})[value.setting] = value

    def statements(self, systems: Collection[str], changed: Collection[str]) -> dict[str, list[_Statement]]:
        """Return the deciding statements of the ``changed`` files, by file."""
        files = self.files.values()
        with_words = {
            (code, index) for code in files for name in systems for index in deciding_lines.lines_with_words(code, name)
        }
        users = {code for code, _ in with_words}
        read = {path for audit in self.audits for path in audit.paths}
        edited = [code for code in files if code.file.name in changed]
        others = {*edited, *users, *deciding_lines.referred_files(users, files)}
        lines = deciding_lines.with_definitions(with_words, [*others])
        statements: dict[str, list[_Statement]] = {}
        for code, index in sorted(lines, key=lambda line: (line[0].file.name, line[1])):
            is_judged = code.file.path in read and not code.is_program and _has_option(code, index, systems)
            if code.file.name in changed and not is_judged:
                place = Place(code.file.name, code.file.path, index + 1)
                statement = _Statement(code, place, _tokens(code.statement(index)))
                if not (code.is_build_file and self._has_read_version(statement)):
                    statements.setdefault(place.name, []).append(statement)
        return statements

    def weak_values(self, statement: _Statement) -> dict[str, ClientValue]:
        """Return the weak values that rules have found at a statement, by setting."""
        return self._weak.get((statement.place.name, statement.place.line), {})

    def _has_read_version(self, statement: _Statement) -> bool:
        """Return whether a line of a build file gives a known library the version whose defaults were judged."""
        text = statement.code.statement(statement.place.line - 1)
        versions = {version_in(version) for version in re.findall(r"\d+\.\d[\w.-]*", text)}
        judged = (use for use in self.uses if not use.unknown_defaults)
        is_read = any(_is_at(statement, [use.place]) or use.version in versions for use in judged)
        return is_read or not re.search(r"\d|\$", text)


def code_differences(new: Path, now: Sequence[Audit], old: Path, before: Sequence[Audit]) -> Iterator[Finding]:
    """Yield the findings about the changed lines of two folders, which have these audits."""
    after, former = _Side(new, now), _Side(old, before)
    for side, other in ((after, former), (former, after)):
        for name in ignored_by_git(side.top, side.files.keys() - other.files.keys()):
            side.files.pop(name, None)
    contents = [{(name, code.file.raw) for name, code in side.files.items()} for side in (after, former)]
    changed = {name for name, _ in contents[0] ^ contents[1]}
    if not changed:
        return
    systems = {audit.system for audit in (*now, *before)} & readers().keys()
    added, removed = after.statements(systems, changed), former.statements(systems, changed)
    moved = _moved_files(added, removed, after.files.keys(), former.files.keys())
    for name in sorted((added.keys() | removed.keys()) - {*moved.values()}):
        yield from _of_file(added.get(name, []), removed.get(moved.get(name, name), []), after, former)


def _loaded(top: Path) -> Iterator[tuple[str, Code]]:
    for name in deployed_names(top, names_below(top)):
        is_searched = PROGRAM.fullmatch(name) or BUILD_FILE.fullmatch(name) or DATA_FILE.fullmatch(name)
        with contextlib.suppress(OSError):  # it then counts as removed
            if is_searched and not is_skipped_file(name) and (file := source_with([b""], top, name)):
                yield name, Code(file)


def _moved_files(
    added: Mapping[str, Sequence[_Statement]],
    removed: Mapping[str, Sequence[_Statement]],
    now: Collection[str],
    before: Collection[str],
) -> dict[str, str]:
    """Return the former name of each new file that has the same deciding statements as one that is gone."""
    gone = grouped(
        (name for name in removed if name not in now), lambda name: tuple(one.tokens for one in removed[name])
    )
    fitting = ((name, gone.get(tuple(one.tokens for one in added[name]))) for name in added if name not in before)
    return {name: names.pop(0) for name, names in fitting if names}


def _of_file(now: Sequence[_Statement], before: Sequence[_Statement], new: _Side, old: _Side) -> Iterator[Finding]:
    """Yield the calls of one file that have become weaker, and one finding for all its other deciding changes."""
    edited, gone = _unresolved(now, before, new, old)
    known = Counter((value.setting, value.text) for one in before for value in old.weak_values(one).values())
    known -= Counter(
        (value.setting, value.text) for one in {*now} - {*edited} for value in new.weak_values(one).values()
    )
    places = []
    for statement in edited:
        regressions = []
        for value in new.weak_values(statement).values():
            known[value.setting, value.text] -= 1
            if known[value.setting, value.text] < 0:
                regressions += _regressions(value, statement.place, new)
        yield from regressions
        if not regressions:
            places.append(statement.place)
    if places:
        more = f", like {len(places) - 1} more in this file" if places[1:] else ""
        match = at_places(f"a line that may decide a loss is new or has changed{more}", places[:1])
        yield NOT_COMPARED.finding(replace(match, change=_TO_REVIEW, is_undecided=True))
    elif gone:
        problem = "a line that may decide a loss is removed"
        yield not_compared(problem, IN_BASELINE.format(gone[0].place), change=_TO_REVIEW)


def _unresolved(
    now: Sequence[_Statement], before: Sequence[_Statement], new: _Side, old: _Side
) -> tuple[list[_Statement], list[_Statement]]:
    """Return the statements that are new or edited and are no repair, and those that are gone without a successor."""
    matcher = SequenceMatcher(None, [one.tokens for one in before], [one.tokens for one in now])
    edited: list[_Statement] = []
    gone: list[_Statement] = []
    for kind, old_start, old_end, start, end in matcher.get_opcodes():
        added, removed = now[start:end], before[old_start:old_end]
        if kind == "equal":
            edited += [one for one, former in zip(added, removed, strict=True) if _has_moved(one, former)]
        elif len(added) == len(removed):
            edited += [one for one, former in zip(added, removed, strict=True) if not _is_repair(one, former, new, old)]
        elif added:
            edited += [one for one in added if removed or not _is_repair(one, None, new, old)]
        else:
            gone += removed
    return edited, gone


def _is_repair(now: _Statement, before: _Statement | None, new: _Side, old: _Side) -> bool:
    """Return whether all that has changed is one weak value or default, which has become a safer literal."""
    matcher = SequenceMatcher(None, before.tokens if before else (), now.tokens, autojunk=False)
    edits = [now.tokens[start:end] for kind, _, _, start, end in matcher.get_opcodes() if kind != "equal"]
    if len(edits) != 1:
        return False
    separators_allowed = 0 if before else 1  # a new line may have one between its key and its value
    if sum(token in ",;" for token in edits[0][1:-1]) > separators_allowed:
        return False
    weak, was_weak = new.weak_values(now), old.weak_values(before) if before else {}
    if any(name not in was_weak or value.text < was_weak[name].text for name, value in weak.items()):
        return False
    if any(name in weak and weak[name].text > value.text for name, value in was_weak.items()):  # from acks=0 to 1
        return True
    is_insertion = before is None or len(before.tokens) + len(edits[0]) == len(now.tokens)
    signs = {value.setting for value in new.values if value.evidence is Evidence.SIGN and _is_at(now, value.places)}
    if repaired := was_weak.keys() - weak.keys():
        options = [
            option for use in new.uses for name, (option, _) in use.library.options_at().items() if name in repaired
        ]
        has_sign = any(re.search(sign, now.code.lines[now.place.line - 1]) for one in options for sign in one.signs)
        return is_insertion or has_sign or "".join(edits[0]).lower() == "false"
    defaults = {value.setting for value in old.values if value.evidence in (Evidence.DEFAULT, Evidence.UNKNOWN_DEFAULT)}
    return is_insertion and bool(signs) and signs <= defaults


def _has_moved(now: _Statement, before: _Statement) -> bool:
    """Return whether an acknowledgement has changed places with a line near it, such as the handling."""
    if not _ACKNOWLEDGES.search(snake_case("".join(now.tokens))):
        return False
    (above, below), (was_above, was_below) = _neighbours(now), _neighbours(before)
    return bool((above - below) & (was_below - was_above) or (below - above) & (was_above - was_below))


def _neighbours(statement: _Statement) -> tuple[set[str], set[str]]:
    lines, index = statement.code.lines, statement.place.line - 1
    above, below = lines[max(0, index - NEIGHBOURS) : index], lines[index + 1 : index + 1 + NEIGHBOURS]
    return {line.strip() for line in above if "(" in line}, {line.strip() for line in below if "(" in line}


def _regressions(value: ClientValue, place: Place, new: _Side) -> list[Finding]:
    """Return the finding for a new weak value; none if the audit finds no harm in its setting."""
    key = value.setting.rpartition(".")[2]
    findings = (finding for audit in new.audits for finding in audit.findings if finding.severity < Severity.FACT)
    harms = (finding for finding in findings if finding.setting.rpartition(".")[2] == key)
    if (harm := next(harms, None)) is None:
        return []
    problem = f"this line has become weaker: {value.meaning or f'{value.setting}={value.text}'}"
    return [PROMISES_LESS.finding(replace(at_places(problem, [place]), cost=harm.cost, change=value.fix))]


def _has_option(code: Code, index: int, systems: Collection[str]) -> bool:
    words = (readers()[system].signs.deciding_words for system in systems)
    return any(re.search(f"{one.own}|{one.common}", code.snake_lines[index]) for one in words)


def _is_at(statement: _Statement, places: Sequence[Place]) -> bool:
    return any((place.name, place.line) == (statement.place.name, statement.place.line) for place in places)


def _tokens(text: str) -> tuple[str, ...]:
    """Return the words and signs of a statement, which are the same after a change of its spaces or quotes."""
    return tuple(re.findall(r"\w+|\S", text.replace("'", '"').rstrip(",;")))
