"""Audit rules about a cluster's broker version and topology: known bugs, unsafe operator steps and deprecations.

Pure.
"""

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import MODE, Remedy
from checkers.text.formatting import listed
from lab.advice.advisors import advisor_of
from lab.advice.audit.rule_input import match_at_places, match_at_setting
from lab.advice.events.added_defects import advised_release, with_caveat
from lab.advice.events.exposures import Exposure, all_exposures_of
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Basis, Counted, Finding, Severity
from lab.advice.findings.rule import Match, Rule
from lab.systems.interface.defect_sentences import category_noun
from lab.systems.interface.known_losses import KnownLoss, Promise
from lab.systems.interface.versions import version_numbers
from lab.systems.registry import driver_of

BREAKS_PROMISE: Final = Severity.DOUBT
"""The severity of a defect that loses messages which the settings promise to keep."""
_NO_REMEDY: Final = "no remedy is known"
_PROMISES: Final = {
    Promise.STORED: "be delivered",
    Promise.WRITTEN: "survive a crash of the server",
    Promise.SYNCED: "be on the disk",
    Promise.COPIED: "survive the failure of one node",
    Promise.ALL_IN_SYNC: "be on every replica that may take over",
}


@Rule[Subject](
    id="known-defect",
    finds="a known loss or lasting outage of this version and mode; the id goes on with its name",
    severity=BREAKS_PROMISE,
    milder="an error if the forecast has its loss after one kill, pause or cut; "
    "a note if it breaks no promise of these settings, and either concerns only fsync or may be in all versions",
    change=_NO_REMEDY,
    is_general=True,
    counted=Counted.IF_VERSION_CHANGED,
)
def known_defect(subject: Subject) -> Iterator[Match]:
    """Yield a match for each known loss that this version and mode may have, with its remedies and the plan that
    reproduces it."""
    for name, exposure in open_defects(subject).items():
        loss = exposure.loss
        version = subject.configuration.deployment.version
        problem = _defect_problem_text(exposure, driver_of(subject.plan).version(subject.plan))
        settings = exposure.remedies[0].settings if exposure.remedies else dict(loss.procedure_lines)
        match = match_at_setting(subject, problem, remedy=settings)
        placed = match_at_places(problem, [version.place]) if version else replace(match, place="the version")
        # The procedure against an `operation` has a finding of its own.
        is_avoidable = exposure.remedies or (loss.procedure and not loss.operation)
        yield replace(
            placed,
            name=name,
            places=placed.places if version else (),
            basis=Basis.STATED if is_avoidable else Basis.VENDOR_DEFAULT,
            is_general=_was_seen_only_later(subject, name),
            severity=_defect_severity(exposure),
            cost=loss.what.rstrip("."),
            change=_defect_advice_text(subject, exposure),
            fixes=match.fixes,
            command=f"lab run {loss.run}",
            source=loss.source or f"reproduced by the lab in {listed(loss.seen_in)}",
        )


@Rule[Subject](
    id="unsafe-operation",
    finds="a usual step of operators that a known defect or pitfall makes unsafe, in spite of these settings",
    severity=BREAKS_PROMISE,
    cost="acknowledged messages can be lost in spite of these settings",
    change="follow the procedure that avoids the defect",
    counted=Counted.NEVER,
)
def unsafe_operation(subject: Subject) -> Iterator[Match]:
    """Yield a match for each usual step of operators that known defects make lose messages, with a safe procedure."""
    losses = [exposure.loss for exposure in open_defects(subject).values() if exposure.breaks_promise]
    for operation in dict.fromkeys(loss.operation for loss in losses if loss.operation):
        causes = [loss for loss in losses if loss.operation == operation]
        yield Match(
            operation,
            "the version",
            change=causes[0].procedure,
            command=f"lab run {causes[0].run}",
            source="; ".join(loss.source for loss in causes),
        )


@Rule[Subject](
    id="deprecated-mode",
    finds="a mode that the vendor has deprecated",
    severity=Severity.FACT,
    cost="its defects may stay, and a later release may remove it",
    change="move to another mode",
    counted=Counted.NEVER,
)
def deprecated_mode(subject: Subject) -> Iterator[Match]:
    """Yield a match if the vendor has deprecated the cluster's mode. Its advice is the lab's choice of a mode, or
    else warns of the other modes' defects."""
    driver = driver_of(subject.plan)
    if (mode := driver.mode(subject.plan)) is None or not driver.is_deprecated(subject.plan):
        return
    change = deprecated_mode.change
    if choice := advisor_of(subject.plan).mode_choice:
        change += f". {choice.brief_answer.rstrip('.')}"
    else:
        for other in (other for other in driver.modes() if not other.is_deprecated):
            change = with_caveat(change, subject.plan, Remedy(topology={MODE: other.name}))
    yield replace(match_at_setting(subject, f"the vendor has deprecated the mode {mode.name}"), change=change)


RULES: Final = (known_defect, unsafe_operation, deprecated_mode)


def differently_exposed(subjects: Sequence[Subject]) -> list[Subject]:
    """Return the first of all topics that have the same open defects, of which the same ones break a promise. The
    others would add nothing to what an audit says about the version."""
    first: dict[Hashable, Subject] = {}
    for subject in subjects:
        defects = (each for each in all_exposures_of(subject, {}) if each.is_open_defect)
        key = tuple((each.loss.id, each.breaks_promise, follows_procedure(subject, each.loss)) for each in defects)
        first.setdefault(key, subject)
    return [*first.values()]


def version_findings(subjects: Sequence[Subject]) -> list[Finding]:
    """Return the findings about a cluster's version and mode. ``subjects`` has one topic of each group with equal
    guarantees, the weakest first.

    A known defect is reported once, for the topic for which it is most severe. That is often not the weakest topic,
    since a defect matters most where it breaks a strong guarantee.
    """
    defects: dict[str, Finding] = {}
    for finding in (finding for subject in subjects for finding in known_defect.findings(subject)):
        if finding.kind not in defects or finding.severity < defects[finding.kind].severity:
            defects[finding.kind] = finding
    return [*defects.values(), *unsafe_operation.findings(subjects[0]), *deprecated_mode.findings(subjects[0])]


def is_broken_promise(finding: Finding) -> bool:
    """Return whether a finding is about a known defect that loses messages although the settings guarantee to keep
    them."""
    return finding.rule == known_defect.id and finding.severity is BREAKS_PROMISE


def open_defects(subject: Subject) -> dict[str, Exposure]:
    """Return the known defects that this version may have and that the settings do not remedy, by their names. An entry
    that only repeats another one with a second plan is left out."""
    defects: dict[tuple[str, str], Exposure] = {}
    for exposure in all_exposures_of(subject, {}):
        loss = exposure.loss
        is_open = exposure.is_open_defect and not follows_procedure(subject, loss)
        if is_open and (loss.threatens_topics_in_use or loss.ends_service):
            defects.setdefault((loss.same_as or loss.id, loss.what), exposure)
    return {exposure.loss.id: exposure for exposure in defects.values()}


def follows_procedure(subject: Subject, loss: KnownLoss) -> bool:
    """Return whether the nodes' files have the lines with which a loss is avoided."""
    return bool(loss.procedure_lines) and all(subject.has_line(*line) for line in loss.procedure_lines)


def _was_seen_only_later(subject: Subject, name: str) -> bool:
    """Return whether the defect ``name`` is known only from later series of releases than the cluster's, such as 2.4
    for a cluster of 2.3."""
    version = driver_of(subject.plan).version(subject.plan)
    series = version_numbers(version)[:2]
    losses = [exposure.loss for exposure in all_exposures_of(subject, {})]
    known_versions: list[str] = []
    for loss in (loss for loss in losses if name in (loss.id, loss.same_as)):
        known_versions += [*loss.seen_in, loss.affects.interval_of(version).first]
    known_series = [version_numbers(known)[:2] for known in known_versions if known]
    return bool(series and known_series) and series < min(known_series)


def _defect_severity(exposure: Exposure) -> Severity:
    """Return the severity of a known defect: `BREAKS_PROMISE` if it loses messages that the settings guarantee to keep,
    else a warning if only some versions have it, and else a note."""
    if exposure.breaks_promise:
        return BREAKS_PROMISE
    if exposure.loss.breaks is Promise.SYNCED:  # without an fsync, a power cut loses messages in every version
        return Severity.FACT
    return Severity.RISK if exposure.loss.affects.is_bounded else Severity.FACT


def _defect_problem_text(exposure: Exposure, version: str) -> str:
    """Return the problem of a defect's finding: what is lost, and whether that was seen in this ``version`` or is only
    not ruled out for it."""
    loss = exposure.loss
    harm = "end the service" if loss.ends_service else "lose messages"
    if exposure.breaks_promise and loss.breaks:
        harm = f"lose acknowledged messages that should {_PROMISES[loss.breaks]}"
    noun = category_noun([loss])
    if version in loss.seen_in:
        return f"a {noun} of this version can {harm}"
    return f"a {noun} can {harm}; it was seen in {listed(loss.seen_in)}, and is not ruled out for this version"


def _defect_advice_text(subject: Subject, exposure: Exposure) -> str:
    """Return the advice against a defect: its remedies with their drawbacks and their own defects, and what lowers its
    risk. All defects of a cluster get the same release."""
    loss = exposure.loss
    remedies = [remedy for remedy in exposure.remedies if not remedy.version]
    otherwise = _NO_REMEDY
    if exposure.sound_version:
        if not (release := advised_release(subject.plan)):
            otherwise = "no release that the lab has run avoids it without adding other known defects"
        elif release in loss.affects:
            otherwise = f"none in {release}, which is advised against the other defects"
        else:
            remedies.append(next((one for one in exposure.remedies if one.version == release), Remedy(version=release)))
    ways = [with_caveat(listed(remedy.phrases()), subject.plan, remedy) for remedy in remedies]
    change = " or ".join(filter(None, (*ways, loss.procedure))) or otherwise
    remarks = [*(remedy.drawback for remedy in remedies), loss.mitigation]
    return ". ".join(text.rstrip(".") for text in (change, *remarks) if text)
