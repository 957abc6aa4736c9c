"""Words the opening and closing lines of `lab audit`: what was checked, assumed and abbreviated, and the verdict."""

import posixpath
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from checkers.text.formatting import listed, many
from lab.advice.audit.result import Audit
from lab.advice.audit.screen.entries import Selection, cache_evidence, join_ids
from lab.advice.audit.version_rules import known_defect
from lab.advice.config_parsing.inventory import Guess
from lab.advice.discovery.unread_files import Why
from lab.advice.events.known_defects import defects_sentence
from lab.advice.findings.finding import Counted, Finding, Severity
from lab.advice.grouping import grouped
from lab.errors import ExitCode
from lab.plan.settings.formats.text_files import places_text

UNREAD_SHOWN: Final = 100
"""Of the unread files with one reason, --all names so many. The JSON has all."""
_TOPOLOGY_GUESSES: Final = (Guess.MODE, Guess.NODES, Guess.COORDINATORS)


def cluster_sentence(audit: Audit) -> str:
    """Return the first line of an audit: the cluster, its number of topics, and the files that were read."""
    files = [*audit.files]
    read = f"; read {listed(files) if len(files) <= 2 else many(len(files), 'file')}" if files else ""
    return ", ".join([*audit.overview[:1], *_topic_count_phrase(audit)]) + read


def judged_sentences(audit: Audit) -> list[str]:
    """Return the long form of what was judged: the overview of the cluster, its number of topics, and its files."""
    return [
        *audit.overview,
        *_topic_count_phrase(audit),
        *([f"read: {places_text(audit.files, 8)}"] if audit.files else []),
    ]


def unread_sentences(audit: Audit, *, shows_all: bool) -> Iterator[str]:
    """Yield a sentence for each reason why files were not read. Without ``shows_all``, only the unrecognized files
    beside the cluster's own are named, since a user may take these for judged."""
    unread = audit.unread_files
    folders = {posixpath.dirname(name) for name in audit.files}
    for why, names in grouped(unread, unread.__getitem__).items():
        if shows_all:
            yield f"Not read ({why}): {places_text(names, UNREAD_SHOWN)}."
        elif why is Why.UNRECOGNIZED and (near := [name for name in names if posixpath.dirname(name) in folders]):
            yield f"Not read ({why}): {places_text(near, 3)}."


def assumed_sentences(audit: Audit, *, shows_all: bool) -> list[str]:
    """Return the sentences about what the audit has assumed or guessed. Without ``shows_all``, they end with the
    assumed values on which the predicted losses depend. With it, they end with what is assumed of every cluster."""
    guesses = dict(audit.guesses)
    if any(group.judged.is_declared_in_code for group in audit.groups):
        guesses.pop(Guess.TOPIC, None)
    sentences = [*audit.conditions, *_guess_sentences(guesses)]
    if shows_all:
        is_admitted = Guess.ADMISSION in audit.guesses
        sentences += audit.premises
        return sentences + (["The nodes admit each other, unless a finding says otherwise."] if is_admitted else [])
    if audit.assumed_values and not cache_evidence(audit):
        sentences.append(f"The forecast takes {', '.join(audit.assumed_values)}.")
    return sentences


def cache_sentence(audit: Audit, selection: Selection) -> str:
    """Return the sentence "This server is evidently a cache: ...", which is printed in place of the server's findings
    about lost messages. Empty if the server is no cache."""
    if not (evidence := cache_evidence(audit)):
        return ""
    sentence = f"This server is evidently a cache: {evidence}."
    if not (errors := [finding for finding in selection.cache_findings if finding.is_error]):
        return sentence
    return f"{sentence} If it holds messages, see --all; if not, pass --accept {join_ids(errors)}."


def defects_text(audit: Audit, *, shows_all: bool) -> str:
    """Return the sentence about the known defects of the cluster's release. It names those for which the audit has an
    error or a warning, and with ``shows_all`` all of them."""
    warned_of = [finding.name for finding in audit.findings if finding.level != "note" and not finding.is_accepted]
    return defects_sentence(audit.known_defects, names_all=shows_all, must_name=warned_of)


def hidden_sentences(selection: Selection, defects: str = "") -> Iterator[str]:
    """Yield the sentences that count or name the findings which are not shown in full: those beyond the limit for one
    rule, the minor ones, and those that --accept excuses.

    ``defects`` is the sentence about known defects, which is printed in place of their findings. The findings of a
    cache are left out, since they have a sentence of their own.
    """
    for kind, count in Counter(finding.kind for finding in selection.surplus).items():
        yield f"{count:,} more of {kind}: --all shows them."
    folded = [finding for finding in selection.folded if finding.rule != known_defect.id]
    warnings = [finding for finding in folded if finding.level == "warning"]
    parts = []
    for category, findings in grouped(warnings, _warning_category).items():
        ids = dict.fromkeys(finding.kind for finding in findings)
        parts.append(f"{category} ({', '.join(ids)})")
    if notes := sum(finding.level == "note" for finding in folded):
        parts.append(many(notes, "note"))
    others = f"Folded (see --all): {listed(parts)}." if parts else ""
    if defects or others:
        yield f"{defects} {others}".strip()
    if selection.accepted:
        yield f"accepted: {join_ids(selection.accepted).replace(',', ', ')}"


def verdict_sentence(audit: Audit, selection: Selection) -> str:
    """Return the last sentence of an audit, which counts its errors and warnings, also the folded ones, and explains
    the exit code."""
    levels = Counter(entry.level for entry in selection.entries if not entry.is_unjudged)
    levels.update(finding.level for finding in selection.surplus if finding.is_error or not finding.is_undecided)
    shows_warnings = levels["warning"] > 0
    levels["warning"] = sum(
        finding.level == "warning" and not finding.is_accepted and finding.counted is not Counted.AS_UNJUDGED
        for finding in audit.findings
    )
    counts = _counts_text(levels, audit, selection)
    if audit.exit_code is ExitCode.INVALID:
        return f"{counts}. --accept ID excuses a finding."
    if audit.exit_code is ExitCode.UNKNOWN:
        return f"{counts}. What was not judged may lose messages; --accept ID excuses it."
    if shows_warnings or audit.has_only_clients or may_fail_at_one_point(audit.findings):
        return f"{counts}."
    return f"{counts}: no single point of failure was found in what was judged."


def _counts_text(levels: Counter[str], audit: Audit, selection: Selection) -> str:
    """Return a text such as "1 error, 2 warnings, 1 thing not judged". ``levels`` counts the entries by level; the
    errors of a cache are added with a caveat."""
    errors = many(levels["error"], "error")
    if cache_errors := len({finding.kind for finding in selection.cache_findings if finding.is_error}):
        share = f"{cache_errors} of them " if levels["error"] else ""
        errors = f"{many(levels['error'] + cache_errors, 'error')} ({share}only if this cache holds messages)"
    counts = [errors, many(levels["warning"], "warning")]
    if levels["note"]:
        counts.append(many(levels["note"], "note"))
    if audit.unjudged_items:
        counts.append(f"{many(len(audit.unjudged_items), 'thing')} not judged")
    return ", ".join(counts)


def may_fail_at_one_point(findings: Sequence[Finding]) -> bool:
    """Return whether the findings suggest a single point of failure, so that the verdict must not deny one.

    Hidden and accepted findings count, too. So does any finding about placement, since a shared host or zone is such a
    point.
    """
    return any(finding.severity <= Severity.DOUBT or finding.about == "placement" for finding in findings)


def _warning_category(warning: Finding) -> str:
    """Return the phrase, such as "risks that your files choose", under which the output lists the id of a warning that
    is not shown in full."""
    if warning.is_chosen:
        return "risks that your files choose"
    if warning.about == "placement":
        return "that nodes may be placed together"
    return "what defaults or assumed clients imply"


def _topic_count_phrase(audit: Audit) -> list[str]:
    """Return a phrase such as "3 topics" as a list of one; an empty list if the files describe no topic."""
    topics = len({topic.name for group in audit.groups for topic in group.topics if not audit.is_assumed(topic)})
    return [many(topics, audit.noun)] if topics else []


def _guess_sentences(guesses: Mapping[Guess, str]) -> Iterator[str]:
    """Yield the sentences about what the lab has guessed because no file states it. The version is left out, since it
    has a sentence among the conditions."""
    if sizes := [f"the {guess} ({guesses[guess]})" for guess in _TOPOLOGY_GUESSES if guess in guesses]:
        yield f"The lab has guessed {listed(sizes)}."
    if undescribed := [f"a {guess}" for guess in (Guess.TOPIC, Guess.CLIENT) if guess in guesses]:
        yield f"No file describes {listed(undescribed, 'or')}, so defaults are judged."
