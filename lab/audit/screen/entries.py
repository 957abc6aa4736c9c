"""Decides what the screen shows of a cluster's findings: one entry for each cause, and a count of the general ones.

No level and no exit code depends on this. An error always has an entry, which is a few words if it is folded.
All that was not judged has one, too.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from lab.audit.result import Audit
from lab.audit.rules.limits import EVICTION
from lab.audit.rules.placement import shared_host
from lab.audit.rules.settings import NEW_GROUP_SKIPS, NO_ACKNOWLEDGEMENT
from lab.findings.finding import Basis, Counted, Finding, Severity
from lab.settings.declared import Scope
from lab.settings.grouping import grouped
from lab.systems.registry import readers

SHOWN_OF_A_RULE: Final = 8
_ABOUT_MESSAGES: Final = frozenset({"limits", "sync", "replication", "store", "consumers", "producers"})
"""The values of `Rule.about` whose losses do not matter to a cache."""
_CACHE_NAME: Final = re.compile(r"(?i)(?<![a-z])cache(?![a-z])")


class Fold(IntEnum):
    """Why a finding says little about this cluster. The one that says the most comes first."""

    NONE = 0
    ASSUMED = 1  # it rests on a client or a topic that no file shows
    GENERAL = 2  # every cluster with the vendor's defaults or of its form has it, or it is only a note
    CHOSEN = 3  # it is a warning that repeats a decision of the owner
    CACHE = 4  # it is about messages, and the server is a cache


@dataclass(frozen=True, slots=True)
class Entry:
    """Findings with one cause. The first speaks for those with its sentence."""

    findings: tuple[Finding, ...]
    fold: Fold = Fold.NONE

    @property
    def first(self) -> Finding:
        """The finding whose sentence, line and fix are shown."""
        return self.findings[0]

    @property
    def by_sentence(self) -> list[list[Finding]]:
        """Its findings, with those together that have the same words and figures. The first begins the first list."""
        return [*grouped(self.findings, lambda finding: (finding.kind, finding.sentence, finding.change)).values()]

    @property
    def parts(self) -> list["Entry"]:
        """An entry for each sentence of its first rule, for forms that have one fix and one list of topics for each.
        The findings of other rules stay with the first."""
        further = [alike for alike in self.by_sentence[1:] if alike[0].kind == self.first.kind]
        moved = {id(finding) for alike in further for finding in alike}
        kept = [finding for finding in self.findings if id(finding) not in moved]
        return [Entry(tuple(findings), self.fold) for findings in (kept, *further)]

    @property
    def is_omission(self) -> bool:
        """Whether it names something that was not judged."""
        return self.first.counted is Counted.AS_OMISSION

    @property
    def describes_deployment(self) -> bool:
        """Whether it is folded, and follows from a deployment on one machine."""
        return self.fold is not Fold.NONE and any(finding.footprint for finding in self.findings)

    @property
    def level(self) -> str:
        """The worst level of its findings."""
        return "error" if any(finding.is_error for finding in self.findings) else self.first.level

    @property
    def ids(self) -> str:
        """The ids of its findings, as --accept takes them."""
        return ids_of(self.findings)


@dataclass(frozen=True, slots=True)
class Selection:
    """The findings of one screen. Each is in exactly one of these."""

    entries: Sequence[Entry]
    folded: Sequence[Finding] = ()  # warnings and notes
    of_cache: Sequence[Finding] = ()  # those about messages, including errors, if the server is a cache
    surplus: Sequence[Finding] = ()  # beyond `SHOWN_OF_A_RULE` entries of one rule
    accepted: Sequence[Finding] = ()


def selection_of(audit: Audit, *, shows_all: bool = False) -> Selection:
    """Return what the screen of a cluster shows. With ``shows_all``, each finding has an entry of its own."""
    if shows_all:
        return unfolded(audit.findings, limit=len(audit.findings))
    is_cache = bool(cache_sign(audit))
    folded, of_cache = [], []
    by_cause: dict[object, list[tuple[Fold, Finding]]] = {}
    findings = [finding for finding in audit.findings if not finding.is_accepted]
    unconfirmed = {(finding.setting, finding.where) for finding in findings if finding.rule == NO_ACKNOWLEDGEMENT.id}
    for number, finding in enumerate(findings):
        fold = fold_of(finding, is_cache=is_cache)
        if fold is Fold.CACHE:
            of_cache.append(finding)
        elif fold is not Fold.NONE and not finding.is_error:
            folded.append(finding)
        else:
            line = (finding.setting, finding.where)
            by_cause.setdefault(line if line in unconfirmed else finding.cause or number, []).append((fold, finding))
    entries = sorted(map(_entry, by_cause.values()), key=lambda entry: (entry.level != "error", entry.fold))
    shown, surplus = _limited(entries, SHOWN_OF_A_RULE)
    return Selection(shown, folded, of_cache, surplus, [finding for finding in audit.findings if finding.is_accepted])


def unfolded(findings: Sequence[Finding], limit: int = SHOWN_OF_A_RULE) -> Selection:
    """Return an entry for each finding that is not accepted, with at most ``limit`` of one rule."""
    shown, surplus = _limited([Entry((finding,)) for finding in findings if not finding.is_accepted], limit)
    return Selection(shown, surplus=surplus, accepted=[finding for finding in findings if finding.is_accepted])


def fold_of(finding: Finding, *, is_cache: bool = False) -> Fold:
    """Return why a finding is folded, if it is."""
    if finding.counted is Counted.AS_OMISSION:
        return Fold.NONE
    if is_cache and finding.about in _ABOUT_MESSAGES and finding.severity in (Severity.LOSS, Severity.RISK):
        return Fold.CACHE
    if finding.basis in (Basis.ASSUMED_CLIENT, Basis.ASSUMED_TOPIC):
        return Fold.ASSUMED
    if is_cache and finding.rule == shared_host.id and not finding.is_error:
        return Fold.GENERAL
    if finding.is_chosen and finding.level == "warning":
        return Fold.CHOSEN
    is_general = finding.is_general or finding.rule == NEW_GROUP_SKIPS.id
    return Fold.GENERAL if is_general or finding.severity is Severity.FACT else Fold.NONE


def cache_sign(audit: Audit) -> str:
    """Return what shows that a server is a cache, as a clause. It is empty if nothing does, and if a file or an option
    describes a client that sends or receives messages."""
    reader = readers().get(audit.system)
    if reader is None or not reader.signs.may_be_cache or not audit.groups:
        return ""
    subject = audit.groups[0].judged.subject
    values, configuration = subject.values, subject.configuration
    given_scopes = {values.declared.scope_of(value.key) for value in values.assignments if value.is_given}
    if given_scopes - {Scope.SERVER} or any(not client.is_assumed for client in configuration.inventory.clients):
        return ""
    if eviction := next((finding for finding in audit.findings if finding.rule == EVICTION.id), None):
        return f"it evicts any key when its memory is full ({eviction.where})"
    sets = configuration.deployment.with_role()
    names = [next(filter(_CACHE_NAME.search, (nodes.name, *(nodes.profiles or ()))), "") for nodes in sets]
    return f"its name or its profile is {names[0]}" if names and all(names) else ""


def is_plain_cache(audit: Audit) -> bool:
    """Return whether a cluster is a cache that has no error and nothing undecided apart from its messages."""
    entries = selection_of(audit).entries if cache_sign(audit) else None
    return entries is not None and not any(entry.first.is_error or entry.first.is_undecided for entry in entries)


def ids_of(findings: Iterable[Finding]) -> str:
    """Return the ids of findings as one word for --accept."""
    return ",".join(dict.fromkeys(finding.kind for finding in findings))


def _entry(with_folds: Sequence[tuple[Fold, Finding]]) -> Entry:
    """An error speaks for its cause, and of several the one that says the most about this cluster. The entry is
    folded only if all its findings are."""
    ordered = sorted(with_folds, key=lambda pair: pair[1].rule != NO_ACKNOWLEDGEMENT.id)  # the others follow from it
    ordered.sort(key=lambda pair: (not pair[1].is_error, pair[0] is not Fold.NONE))
    is_shown = any(fold is Fold.NONE for fold, _ in ordered)
    return Entry(tuple(finding for _, finding in ordered), Fold.NONE if is_shown else ordered[0][0])


def _limited(entries: Iterable[Entry], limit: int) -> tuple[list[Entry], list[Finding]]:
    counts: Counter[str] = Counter()
    shown: list[Entry] = []
    surplus: list[Finding] = []
    for entry in entries:
        counts[entry.first.kind] += 1
        if counts[entry.first.kind] <= limit:
            shown.append(entry)
        else:
            surplus += entry.findings
    return shown, surplus
