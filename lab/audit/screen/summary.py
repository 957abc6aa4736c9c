"""The sentences around the entries: what was judged and assumed, what is folded, and the verdict."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from checkers.text.formatting import listed, many
from lab.audit.result import Audit
from lab.audit.screen.entries import Selection, cache_sign, ids_of
from lab.audit.version_rules import known_defect
from lab.errors import ExitCode
from lab.events.known_defects import defects_sentence
from lab.findings.finding import Finding, Severity
from lab.settings.formats.text_files import places_text
from lab.systems.config_parsing.inventory import Guess

_OF_TOPOLOGY: Final = (Guess.MODE, Guess.NODES, Guess.COORDINATORS)


def cluster_sentence(audit: Audit) -> str:
    """Return in one sentence which cluster was judged."""
    files = [*audit.files]
    read = f"; read {listed(files) if len(files) <= 2 else many(len(files), 'file')}" if files else ""
    return ", ".join([*audit.overview[:1], *_topic_count(audit)]) + read


def judged_sentences(audit: Audit) -> list[str]:
    """Return all that was understood of a cluster."""
    return [*audit.overview, *_topic_count(audit), *([f"read: {places_text(audit.files, 8)}"] if audit.files else [])]


def assumed_sentences(audit: Audit, *, shows_all: bool) -> list[str]:
    """Return what the result takes for granted. The short form has the values of the forecast, and lacks what is
    assumed of every cluster."""
    guesses = dict(audit.guesses)
    if any(group.judged.is_declared_in_code for group in audit.groups):
        guesses.pop(Guess.TOPIC, None)
    sentences = [*audit.conditions, *_guess_sentences(guesses)]
    if shows_all:
        is_admitted = Guess.ADMISSION in audit.guesses
        return sentences + (["The nodes admit each other, unless a finding says otherwise."] if is_admitted else [])
    if audit.assumed_values and not cache_sign(audit):
        sentences.append(f"The forecast takes {', '.join(audit.assumed_values)}.")
    return sentences


def cache_sentence(audit: Audit, selection: Selection) -> str:
    """Return the sentence that stands for the findings about messages in a cache; nothing for another server."""
    if not (sign := cache_sign(audit)):
        return ""
    sentence = f"This server is evidently a cache: {sign}."
    if not (errors := [finding for finding in selection.of_cache if finding.is_error]):
        return sentence
    return f"{sentence} If it holds messages, see --all; if not, pass --accept {ids_of(errors)}."


def defects_text(audit: Audit, *, shows_all: bool) -> str:
    """Return the sentence about the known defects. It names at least those of which the audit warns."""
    warnings = {finding.kind for finding in audit.findings if finding.level == "warning" and not finding.is_accepted}
    losses = (exposure.loss for exposure in audit.known_defects)
    warned_of = [loss.id for loss in losses if f"{known_defect.id}-{loss.finding_id}" in warnings]
    return defects_sentence(audit.known_defects, names_all=shows_all, must_name=warned_of)


def hidden_sentences(selection: Selection, defects: str = "") -> Iterator[str]:
    """Yield what the entries leave out, apart from the findings of a cache. `defects` is from `defects_text`."""
    for kind, count in Counter(finding.kind for finding in selection.surplus).items():
        yield f"{count:,} more of {kind}: --all shows them."
    kinds: dict[str, dict[str, None]] = {}
    folded = [finding for finding in selection.folded if finding.rule != known_defect.id]
    for finding in (finding for finding in folded if finding.level == "warning"):
        kinds.setdefault(_folded_as(finding), {})[finding.kind] = None
    notes = sum(finding.level == "note" for finding in folded)
    parts = [f"{phrase} ({', '.join(ids)})" for phrase, ids in kinds.items()]
    parts += [many(notes, "note")] if notes else []
    others = f"Folded (see --all): {listed(parts)}." if parts else ""
    if defects or others:
        yield f"{defects} {others}".strip()
    if selection.accepted:
        yield f"accepted: {ids_of(selection.accepted).replace(',', ', ')}"


def verdict(audit: Audit, selection: Selection) -> str:
    """Return the last sentence, which counts the entries and explains the exit code."""
    levels = Counter(entry.level for entry in selection.entries if not entry.is_omission)
    levels.update(finding.level for finding in selection.surplus if finding.is_error or not finding.is_undecided)
    counts = [many(levels[level], level) for level in ("error", "warning")]
    counts += [many(levels["note"], "note")] if levels["note"] else []
    if of_cache := len({finding.kind for finding in selection.of_cache if finding.is_error}):
        share = f"{of_cache} of them " if levels["error"] else ""
        counts[0] = f"{many(levels['error'] + of_cache, 'error')} ({share}only if this cache holds messages)"
    counts += [f"{many(len(audit.omissions), 'thing')} not judged"] if audit.omissions else []
    text = ", ".join(counts)
    if audit.exit_code is ExitCode.INVALID:
        return f"{text}. --accept ID excuses a finding."
    if audit.exit_code is ExitCode.UNKNOWN:
        return f"{text}. What was not judged may lose messages; --accept ID excuses it."
    if levels["warning"] or audit.has_only_clients or may_fail_at_one_point(audit.findings):
        return f"{text}."
    return f"{text}: no single point of failure was found in what was judged."


def may_fail_at_one_point(findings: Sequence[Finding]) -> bool:
    """Return whether a finding withholds the all-clear, even if it is folded or accepted. Nodes that may share a host
    or a zone do, since that is then one point."""
    return any(finding.severity <= Severity.DOUBT or finding.about == "placement" for finding in findings)


def _folded_as(warning: Finding) -> str:
    """Return the phrase under which the screen lists the id of a folded warning."""
    if warning.is_chosen:
        return "risks that your files choose"
    return (
        "that nodes may be placed together"
        if warning.about == "placement"
        else "what defaults or assumed clients imply"
    )


def _topic_count(audit: Audit) -> list[str]:
    topics = len({topic.name for group in audit.groups for topic in group.topics if not audit.is_assumed(topic)})
    return [many(topics, audit.noun)] if topics else []


def _guess_sentences(guesses: Mapping[Guess, str]) -> Iterator[str]:
    """Yield what the lab has chosen for the files. The version has a sentence of its own among the conditions."""
    if sizes := [f"the {what} ({guesses[what]})" for what in _OF_TOPOLOGY if what in guesses]:
        yield f"The lab has guessed {listed(sizes)}."
    if undescribed := [f"a {what}" for what in (Guess.TOPIC, Guess.CLIENT) if what in guesses]:
        yield f"No file describes {listed(undescribed, 'or')}, so defaults are judged."
