"""Decides which warnings and errors (findings) `lab audit` prints in full: one entry for each cause, the rest counted.

A *folded* finding is only counted or named, unless --all is given. No level and no exit code depends on that. An error
always has an entry, which is a few words if it is folded. All that was not judged has one, too.
"""

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Final, NamedTuple

from lab.advice.advisors import readers
from lab.advice.audit.result import Audit
from lab.advice.audit.rules.limits import EVICTION
from lab.advice.audit.rules.placement import shared_host
from lab.advice.audit.rules.settings import NEW_GROUP_SKIPS, NO_ACKNOWLEDGEMENT
from lab.advice.findings.finding import Basis, Counted, Finding, Severity
from lab.advice.grouping import grouped
from lab.plan.settings.declared import Scope

SHOWN_OF_A_RULE: Final = 8
_ABOUT_MESSAGES: Final = frozenset({"limits", "sync", "replication", "store", "consumers", "producers"})
"""The values of `Rule.about` whose losses do not matter to a cache."""
_CACHE_NAME: Final = re.compile(r"(?i)(?<![a-z])cache(?![a-z])")


class Fold(IntEnum):
    """Why a finding is folded, that is, shown only briefly. The reason that hides the least comes first."""

    NONE = 0
    ASSUMED = 1  # it rests on a client or a topic that no file shows
    GENERAL = 2  # every cluster with the vendor's defaults or of its form has it, or it is only a note
    CHOSEN = 3  # it is a warning that repeats a decision of the owner
    CACHE = 4  # it is about messages, and the server is a cache


class _FoldedFinding(NamedTuple):
    finding: Finding
    fold: Fold


@dataclass(frozen=True, slots=True)
class Entry:
    """One item on the screen: findings with the same cause. The first is printed for all that have its sentence."""

    findings: tuple[Finding, ...]
    fold: Fold = Fold.NONE

    @property
    def first(self) -> Finding:
        """The finding whose sentence, line and fix are shown."""
        return self.findings[0]

    @property
    def by_sentence(self) -> list[list[Finding]]:
        """The findings, grouped by equal id, sentence and fix. The first group begins with `first`."""
        return [*grouped(self.findings, lambda finding: (finding.kind, finding.sentence, finding.change)).values()]

    @property
    def parts(self) -> list[Entry]:
        """The entry split into several, one for each distinct sentence among the findings of its first rule. A table
        needs that, since a row has only one fix and one list of topics. Findings of other rules stay in the first
        part."""
        split_off = [group for group in self.by_sentence[1:] if group[0].kind == self.first.kind]
        split_ids = {id(finding) for group in split_off for finding in group}
        kept = [finding for finding in self.findings if id(finding) not in split_ids]
        return [Entry(tuple(findings), self.fold) for findings in (kept, *split_off)]

    @property
    def is_unjudged(self) -> bool:
        """Whether the entry names something that was not judged."""
        return self.first.counted is Counted.AS_UNJUDGED

    @property
    def describes_deployment(self) -> bool:
        """Whether the entry is shown only briefly because it merely follows from running the cluster on one machine."""
        return self.fold is not Fold.NONE and any(finding.footprint for finding in self.findings)

    @property
    def level(self) -> str:
        """The worst level of its findings."""
        return "error" if any(finding.is_error for finding in self.findings) else self.first.level

    @property
    def ids(self) -> str:
        """The ids of its findings, as --accept takes them."""
        return join_ids(self.findings)


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """The findings of one screen, sorted by how they are shown. Each is in exactly one of the fields."""

    entries: Sequence[Entry]
    folded: Sequence[Finding] = ()  # warnings and notes
    cache_findings: Sequence[Finding] = ()  # those about messages, including errors, if the server is a cache
    surplus: Sequence[Finding] = ()  # beyond `SHOWN_OF_A_RULE` entries of one rule
    accepted: Sequence[Finding] = ()


def select_findings(audit: Audit, *, shows_all: bool = False) -> Selection:
    """Return a cluster's findings sorted by how the output shows them: in an entry together with others of the same
    cause, or only counted. With ``shows_all``, each finding has an entry of its own."""
    if shows_all:
        return select_unfolded(audit.findings, limit=len(audit.findings))
    is_cache = bool(cache_evidence(audit))
    accepted = [finding for finding in audit.findings if finding.is_accepted]
    findings = [finding for finding in audit.findings if not finding.is_accepted]
    # All findings at a line that switches acknowledgements off have that line as their cause.
    no_ack_lines = {(finding.setting, finding.where) for finding in findings if finding.rule == NO_ACKNOWLEDGEMENT.id}
    folded = []
    cache_findings = []
    by_cause: dict[object, list[_FoldedFinding]] = {}
    for index, finding in enumerate(findings):
        fold = fold_reason(finding, is_cache=is_cache)
        if fold is Fold.CACHE:
            cache_findings.append(finding)
        elif fold is not Fold.NONE and not finding.is_error:
            folded.append(finding)
        else:
            line = (finding.setting, finding.where)
            cause = line if line in no_ack_lines else finding.cause or index
            by_cause.setdefault(cause, []).append(_FoldedFinding(finding, fold))
    entries = sorted(map(_build_entry, by_cause.values()), key=lambda entry: (entry.level != "error", entry.fold))
    shown, surplus = _limit_per_rule(entries, SHOWN_OF_A_RULE)
    return Selection(entries=shown, folded=folded, cache_findings=cache_findings, surplus=surplus, accepted=accepted)


def select_unfolded(findings: Sequence[Finding], limit: int = SHOWN_OF_A_RULE) -> Selection:
    """Return a selection in which each unaccepted finding has its own entry, with at most ``limit`` for one rule."""
    shown, surplus = _limit_per_rule([Entry((finding,)) for finding in findings if not finding.is_accepted], limit)
    return Selection(entries=shown, surplus=surplus, accepted=[finding for finding in findings if finding.is_accepted])


def fold_reason(finding: Finding, *, is_cache: bool = False) -> Fold:
    """Return why the screen shows a finding only briefly, or `Fold.NONE` if it is shown in full. ``is_cache`` says that
    the server holds no messages."""
    if finding.counted is Counted.AS_UNJUDGED:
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


def cache_evidence(audit: Audit) -> str:
    """Return why a server is evidently a cache and no message broker, as a clause: it evicts keys, or its name says
    "cache". Empty if nothing shows that, or if a file or an option describes a client that sends or receives messages.

    The output is brief about a cache's lost messages.
    """
    reader = readers().get(audit.system)
    if reader is None or not reader.signs.may_be_cache or not audit.groups:
        return ""
    subject = audit.groups[0].judged.subject
    values = subject.values
    given_scopes = {values.declared.scope_of(value.key) for value in values.assignments if value.is_given}
    has_real_client = any(not client.is_assumed for client in subject.configuration.inventory.clients)
    if given_scopes - {Scope.SERVER} or has_real_client:
        return ""
    if eviction := next((finding for finding in audit.findings if finding.rule == EVICTION.id), None):
        return f"it evicts any key when its memory is full ({eviction.where})"
    cache_names = [
        next(filter(_CACHE_NAME.search, (nodes.name, *(nodes.profiles or ()))), "")
        for nodes in subject.configuration.deployment.with_role()
    ]
    return f"its name or its profile is {cache_names[0]}" if cache_names and all(cache_names) else ""


def is_plain_cache(audit: Audit) -> bool:
    """Return whether a cluster is a cache without errors and undecided findings, apart from those about messages."""
    if not cache_evidence(audit):
        return False
    return not any(entry.first.is_error or entry.first.is_undecided for entry in select_findings(audit).entries)


def join_ids(findings: Iterable[Finding]) -> str:
    """Return the distinct ids of findings, joined by commas, as --accept takes them."""
    return ",".join(dict.fromkeys(finding.kind for finding in findings))


def _build_entry(members: Sequence[_FoldedFinding]) -> Entry:
    """Return one entry of the output for findings with the same cause. It is shown in full if any of them would be.

    Its findings are ordered: errors first, then those that are shown in full, then a missing acknowledgement, since the
    other findings follow from that.
    """

    def precedence(member: _FoldedFinding) -> tuple[bool, bool, bool]:
        return not member.finding.is_error, member.fold is not Fold.NONE, member.finding.rule != NO_ACKNOWLEDGEMENT.id

    ordered = sorted(members, key=precedence)
    is_shown = any(member.fold is Fold.NONE for member in ordered)
    return Entry(tuple(member.finding for member in ordered), Fold.NONE if is_shown else ordered[0].fold)


def _limit_per_rule(entries: Iterable[Entry], limit: int) -> tuple[list[Entry], list[Finding]]:
    """Return the first ``limit`` entries of each rule, and the findings of all further entries."""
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
