"""For `lab audit --baseline`: finds the changed lines of application code and build files that may affect message loss.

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

from lab.advice.advisors import readers
from lab.advice.audit.baseline.rules import IN_BASELINE, NOT_COMPARED, PROMISES_LESS, not_compared_finding
from lab.advice.audit.result import Audit
from lab.advice.audit.rule_input import match_at_places
from lab.advice.config_parsing.client_values import ClientValue, Evidence
from lab.advice.discovery.applications import deciding_lines
from lab.advice.discovery.applications.deciding_lines import BUILD_FILE, DATA_FILE, PROGRAM, Code, snake_case
from lab.advice.discovery.applications.deployed import deployed_names, ignored_by_git
from lab.advice.discovery.applications.source_files import is_skipped_file, load_source_file
from lab.advice.discovery.listing import names_below
from lab.advice.findings.finding import Finding, Severity
from lab.advice.formats.dependencies import version_in
from lab.advice.grouping import grouped
from lab.plan.settings.formats.text_files import Place

NEIGHBOURS: Final = 8
"""An acknowledgement has moved if it has changed places with one of so many lines before or after it."""
_ACKNOWLEDGES: Final = re.compile(r"(?<![a-z])(?:x?ack|acknowledge|commit|mark_message|store_offsets?)(?![a-z])\w*\(")
_TO_REVIEW: Final = "review it, or test the application with `lab try`; then pass --accept not-compared"


class _Statement(NamedTuple):
    """A line of code that may decide a loss, together with the lines that continue it."""

    code: Code
    place: Place
    tokens: tuple[str, ...]


class _SourceVersion:
    """One version of a source: its programs and build files, and the values that the audit has found in them."""

    def __init__(self, top: Path, audits: Sequence[Audit]) -> None:
        """Load the code below the folder ``top``, and index the unsafe values of its ``audits`` by file and line."""
        self.top = top
        self.audits = audits
        self.files = dict(_load_code_files(top))
        inventories = [audit.configuration.inventory for audit in audits if audit.configuration]
        self.uses = [use for inventory in inventories for use in inventory.libraries]
        self.values = [value for use in self.uses for values in use.values.values() for value in values]
        self._weak_by_line: dict[tuple[str, int], dict[str, ClientValue]] = {}
        for use in self.uses:
            for value in use.weak_values:
                for place in value.places:
                    self._weak_by_line.setdefault((place.name, place.line), {})[value.setting] = value

    def statements(self, systems: Collection[str], changed: Collection[str]) -> dict[str, list[_Statement]]:
        """Return, by file name, the statements in the ``changed`` files that may affect whether messages are lost in
        one of the ``systems``, such as a producer's options or an acknowledgement.

        Settings and library versions that the audit has judged are left out, since they are compared by their effect.
        """
        audited_paths = {path for audit in self.audits for path in audit.paths}
        lines = self._deciding_lines(systems, changed)
        statements: dict[str, list[_Statement]] = {}
        for code, index in sorted(lines, key=lambda line: (line[0].file.name, line[1])):
            is_audited_data = code.file.path in audited_paths and not code.is_program
            is_judged = is_audited_data and _has_broker_option(code, index, systems)
            if is_judged or code.file.name not in changed:
                continue
            place = Place(code.file.name, code.file.path, index + 1)
            statement = _Statement(code, place, _tokenize(code.statement(index)))
            if not (code.is_build_file and self._is_judged_dependency(statement)):
                statements.setdefault(place.name, []).append(statement)
        return statements

    def _deciding_lines(self, systems: Collection[str], changed: Collection[str]) -> set[deciding_lines.Line]:
        """Return the lines that have a client option or call of one of the ``systems``, and the lines that define the
        variables and constants which these lines use.

        Definitions are searched in the files with such options and calls, in the files that those refer to, and in the
        ``changed`` files.
        """
        files = self.files.values()
        broker_lines = {
            (code, index)
            for code in files
            for system in systems
            for index in deciding_lines.find_broker_lines(code, system)
        }
        broker_files = {code for code, _ in broker_lines}
        changed_files = [code for code in files if code.file.name in changed]
        searched_files = {*changed_files, *broker_files, *deciding_lines.referred_files(broker_files, files)}
        return deciding_lines.follow_definitions(broker_lines, [*searched_files])

    def weak_values(self, statement: _Statement) -> dict[str, ClientValue]:
        """Return the unsafe values that the audit has found at a statement, by setting."""
        return self._weak_by_line.get((statement.place.name, statement.place.line), {})

    def _is_judged_dependency(self, statement: _Statement) -> bool:
        """Return whether a dependency in a build file can be left out of the comparison. It can if it names no version,
        or if it is a known library at a version whose defaults the audit has already judged."""
        text = statement.code.statement(statement.place.line - 1)
        versions = {version_in(version) for version in re.findall(r"\d+\.\d[\w.-]*", text)}
        judged_uses = (use for use in self.uses if not use.unknown_defaults)
        is_judged = any(_is_at(statement, [use.place]) or use.version in versions for use in judged_uses)
        return is_judged or not re.search(r"\d|\$", text)


def code_differences(
    new_folder: Path, new_audits: Sequence[Audit], old_folder: Path, old_audits: Sequence[Audit]
) -> Iterator[Finding]:
    """Yield findings for the lines of code that may affect message loss and that differ between ``new_folder`` and its
    earlier version ``old_folder``. The audits of each folder tell which values in the code are unsafe."""
    new = _SourceVersion(new_folder, new_audits)
    old = _SourceVersion(old_folder, old_audits)
    # A file that git ignores, and that only one version has, is a local leftover and no change.
    for version, other in ((new, old), (old, new)):
        for name in ignored_by_git(version.top, version.files.keys() - other.files.keys()):
            version.files.pop(name, None)
    new_contents = {(name, code.file.raw) for name, code in new.files.items()}
    old_contents = {(name, code.file.raw) for name, code in old.files.items()}
    changed = {name for name, _ in new_contents ^ old_contents}
    if not changed:
        return
    systems = {audit.system for audit in (*new_audits, *old_audits)} & readers().keys()
    new_statements = new.statements(systems, changed)
    old_statements = old.statements(systems, changed)
    old_names = _moved_files(new_statements, old_statements, new.files.keys(), old.files.keys())
    for name in sorted((new_statements.keys() | old_statements.keys()) - {*old_names.values()}):
        before = old_statements.get(old_names.get(name, name), [])
        yield from _compare_file(new_statements.get(name, []), before, new, old)


def _load_code_files(top: Path) -> Iterator[tuple[str, Code]]:
    """Yield the name and the code of each deployed program, build file and data file below a folder."""
    for name in deployed_names(top, names_below(top)):
        is_searched = PROGRAM.fullmatch(name) or BUILD_FILE.fullmatch(name) or DATA_FILE.fullmatch(name)
        with contextlib.suppress(OSError):  # it then counts as removed
            if is_searched and not is_skipped_file(name) and (file := load_source_file([b""], top, name)):
                yield name, Code(file)


def _moved_files(
    new_statements: Mapping[str, Sequence[_Statement]],
    old_statements: Mapping[str, Sequence[_Statement]],
    new_files: Collection[str],
    old_files: Collection[str],
) -> dict[str, str]:
    """Return the old name of each moved file, by its new name. A new file counts as moved if it has the same statements
    as a file that is gone."""

    def content(statements: Sequence[_Statement]) -> tuple[tuple[str, ...], ...]:
        return tuple(statement.tokens for statement in statements)

    gone = [name for name in old_statements if name not in new_files]
    gone_by_content = grouped(gone, lambda name: content(old_statements[name]))
    old_names = {}
    for name, statements in new_statements.items():
        if name not in old_files and (candidates := gone_by_content.get(content(statements))):
            old_names[name] = candidates.pop(0)
    return old_names


def _compare_file(
    now: Sequence[_Statement], before: Sequence[_Statement], new: _SourceVersion, old: _SourceVersion
) -> Iterator[Finding]:
    """Yield the findings for one changed file, whose statements are ``now`` in the new version and ``before`` in the
    old.

    Each statement that has gained an unsafe value, such as acks=0, is a regression. All other changes share one
    `not-compared` finding, which asks for a review.
    """
    edited, gone = _changed_statements(now, before, new, old)
    # An edited statement may keep an unsafe value that the file had before. Only further ones are regressions.
    allowance = _count_weak_values(before, old) - _count_weak_values({*now} - {*edited}, new)
    uncompared_places = []
    for statement in edited:
        regressions = []
        for value in new.weak_values(statement).values():
            allowance[value.setting, value.text] -= 1
            if allowance[value.setting, value.text] < 0:
                regressions += _weaker_line_findings(value, statement.place, new)
        yield from regressions
        if not regressions:
            uncompared_places.append(statement.place)
    if uncompared_places:
        first, *others = uncompared_places
        more = f", like {len(others)} more in this file" if others else ""
        match = match_at_places(f"a line that may decide a loss is new or has changed{more}", [first])
        yield NOT_COMPARED.finding(replace(match, change=_TO_REVIEW, is_undecided=True))
    elif gone:
        problem = "a line that may decide a loss is removed"
        yield not_compared_finding(problem, IN_BASELINE.format(gone[0].place), change=_TO_REVIEW)


def _count_weak_values(statements: Collection[_Statement], version: _SourceVersion) -> Counter[tuple[str, str]]:
    """Return how often each unsafe value occurs in the statements, by setting and text."""
    return Counter(
        (value.setting, value.text) for statement in statements for value in version.weak_values(statement).values()
    )


def _changed_statements(
    now: Sequence[_Statement], before: Sequence[_Statement], new: _SourceVersion, old: _SourceVersion
) -> tuple[list[_Statement], list[_Statement]]:
    """Diff the statements of one file, and return those that are new or edited, and those that were deleted.

    An edit that only repairs an unsafe value is left out. An acknowledgement that has moved counts as edited.
    """
    matcher = SequenceMatcher(None, [statement.tokens for statement in before], [statement.tokens for statement in now])
    edited: list[_Statement] = []
    gone: list[_Statement] = []
    for operation, old_start, old_end, start, end in matcher.get_opcodes():
        added = now[start:end]
        removed = before[old_start:old_end]
        if operation == "equal":
            pairs = zip(added, removed, strict=True)
            edited += [statement for statement, former in pairs if _is_moved_acknowledgement(statement, former)]
        elif len(added) == len(removed):
            pairs = zip(added, removed, strict=True)
            edited += [statement for statement, former in pairs if not _is_repair(statement, former, new, old)]
        elif added:
            edited += [statement for statement in added if removed or not _is_repair(statement, None, new, old)]
        else:
            gone += removed
    return edited, gone


def _is_repair(now: _Statement, before: _Statement | None, new: _SourceVersion, old: _SourceVersion) -> bool:
    """Return whether the only change to a statement replaces one unsafe value or default with a safer literal, as from
    acks=0 to acks=all. Such a change needs no review. ``before`` is None for a new statement."""
    edit = _single_edit(now, before)
    if edit is None:
        return False
    weak = new.weak_values(now)
    was_weak = old.weak_values(before) if before else {}
    # The edit must not add an unsafe value, or lower one.
    if any(name not in was_weak or value.text < was_weak[name].text for name, value in weak.items()):
        return False
    if any(name in weak and weak[name].text > value.text for name, value in was_weak.items()):  # from acks=0 to 1
        return True
    is_insertion = before is None or len(before.tokens) + len(edit) == len(now.tokens)
    if repaired := was_weak.keys() - weak.keys():
        return is_insertion or _has_known_value(now, repaired, new) or "".join(edit).lower() == "false"
    # No unsafe value was removed, so the edit must add an option that had its default before.
    set_here = {value.setting for value in new.values if value.evidence is Evidence.SIGN and _is_at(now, value.places)}
    defaults = {value.setting for value in old.values if value.evidence in (Evidence.DEFAULT, Evidence.UNKNOWN_DEFAULT)}
    return is_insertion and bool(set_here) and set_here <= defaults


def _single_edit(now: _Statement, before: _Statement | None) -> tuple[str, ...] | None:
    """Return the tokens that are new in a statement, if it differs from ``before`` in one place and within one
    argument; otherwise None. ``before`` is None for a new statement."""
    matcher = SequenceMatcher(None, before.tokens if before else (), now.tokens, autojunk=False)
    edits = [now.tokens[start:end] for operation, _, _, start, end in matcher.get_opcodes() if operation != "equal"]
    if len(edits) != 1:
        return None
    separators = sum(token in ",;" for token in edits[0][1:-1])
    separators_allowed = 0 if before else 1  # a new line may have one between its key and its value
    return edits[0] if separators <= separators_allowed else None


def _has_known_value(statement: _Statement, settings: Collection[str], version: _SourceVersion) -> bool:
    """Return whether a statement's line gives one of the ``settings`` a value that a library's patterns recognize."""
    line = statement.code.lines[statement.place.line - 1]
    options = [
        option
        for use in version.uses
        for setting, (option, _) in use.library.options_at().items()
        if setting in settings
    ]
    return any(re.search(pattern, line) for option in options for pattern in option.signs)


def _is_moved_acknowledgement(now: _Statement, before: _Statement) -> bool:
    """Return whether a statement is an acknowledgement that has changed places with a nearby call, such as the one that
    handles the message."""
    if not _ACKNOWLEDGES.search(snake_case("".join(now.tokens))):
        return False
    above, below = _nearby_calls(now)
    was_above, was_below = _nearby_calls(before)
    moved_up = (above - below) & (was_below - was_above)
    moved_down = (below - above) & (was_above - was_below)
    return bool(moved_up or moved_down)


def _nearby_calls(statement: _Statement) -> tuple[set[str], set[str]]:
    """Return the lines with a call among the `NEIGHBOURS` lines above a statement, and among those below it."""
    lines = statement.code.lines
    index = statement.place.line - 1
    above = lines[max(0, index - NEIGHBOURS) : index]
    below = lines[index + 1 : index + 1 + NEIGHBOURS]
    return {line.strip() for line in above if "(" in line}, {line.strip() for line in below if "(" in line}


def _weaker_line_findings(value: ClientValue, place: Place, new: _SourceVersion) -> list[Finding]:
    """Return the finding that the line at ``place`` has gained the unsafe ``value``, as a list of one. The list is
    empty if the audit of the ``new`` version finds no harm in that setting."""
    key = value.setting.rpartition(".")[2]
    findings = (finding for audit in new.audits for finding in audit.findings if finding.severity < Severity.FACT)
    harms = (finding for finding in findings if finding.setting.rpartition(".")[2] == key)
    if (harm := next(harms, None)) is None:
        return []
    problem = f"this line has become weaker: {value.meaning or f'{value.setting}={value.text}'}"
    return [PROMISES_LESS.finding(replace(match_at_places(problem, [place]), cost=harm.cost, change=value.fix))]


def _has_broker_option(code: Code, index: int, systems: Collection[str]) -> bool:
    """Return whether the line with this index names a client option of one of the ``systems``."""
    vocabularies = (readers()[system].signs.deciding_words for system in systems)
    return any(re.search(f"{words.own}|{words.common}", code.snake_lines[index]) for words in vocabularies)


def _is_at(statement: _Statement, places: Sequence[Place]) -> bool:
    """Return whether a statement begins in the file and line of one of the places."""
    return any((place.name, place.line) == (statement.place.name, statement.place.line) for place in places)


def _tokenize(text: str) -> tuple[str, ...]:
    """Split a statement into words and punctuation, so that a change of spaces or quotes makes no difference."""
    return tuple(re.findall(r"\w+|\S", text.replace("'", '"').rstrip(",;")))
