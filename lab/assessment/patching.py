"""Turns the advice of an assessment, or the fixes of an audit, into patches."""

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.remedy import ChangeKind
from checkers.text.formatting import listed
from lab.assessment.result import AdviceStep, Candidate, Change, Goal
from lab.audit.accepting import mark_accepted
from lab.audit.audit import READ_SINGLY, audit_cluster
from lab.audit.result import Audit
from lab.audit.version_rules import is_broken_promise, known_defect
from lab.errors import PlanError
from lab.findings.finding import Finding, Severity
from lab.patches.cautions import dangers_of_restart, new_errors, reliance_on_options
from lab.patches.draft import Draft, Outcome, Wanted
from lab.patches.hunks import hunks_of_edits
from lab.patches.patch import Patch
from lab.patches.writing import patch_of, remove_earlier, written
from lab.settings.declared import Scope
from lab.systems.config_parsing.configuration import Configuration, Named
from lab.systems.config_parsing.editing import ManualStep, StepKind

FIRST: Final = "advice.patch"
SECOND: Final = "advice-2.patch"
OF_SERVERS: Final = "advice-servers.patch"
_OF_AUDIT: Final = "To apply the fixes"
_PURPOSES: Final = {
    Goal.ONE_NODE: "against the failure of one node",
    Goal.POWER_CUT: "against a power cut of all nodes",
    Goal.SERVERS_ALONE: "for the servers alone",
}


def with_patches(candidate: Candidate, folder: Path) -> Candidate:
    """Write a patch for each step of the advice into a folder, and return the candidate with them and with
    their lines in its changes. Raises SetupError."""
    for name in (FIRST, SECOND, OF_SERVERS):
        remove_earlier(folder / name)
    named, steps = candidate.configuration.named, [step for step in candidate.steps if step.changes]
    if named.source is None or named.source.suffix.lower() == ".toml":
        return candidate
    chain = [step for step in steps if step.goal is not Goal.SERVERS_ALONE]
    alone = [step for step in steps if step.goal is Goal.SERVERS_ALONE]
    try:
        patched = [*_of_steps(named, chain, [folder / FIRST, folder / SECOND])]
        has_first = any(patch.path for _, patch in patched)
        patched += _of_steps(named, alone, [folder / (OF_SERVERS if has_first else FIRST)])
    except PlanError as error:
        note = f"There is no patch, since the files cannot be read without a run: {' '.join(str(error).split())}"
        return replace(candidate, notes=(*candidate.notes, note))
    with_lines = {step.goal: step for step, _ in patched}
    steps = [with_lines.get(step.goal, step) for step in candidate.steps]
    return replace(candidate, steps=tuple(steps), patches=tuple(patch for _, patch in patched))


def patch_of_audit(audit: Audit, path: Path, accepted: Sequence[str] = ()) -> Patch:
    """Write the fixes of the errors and warnings that are not accepted, and of those that these fixes uncover, as more
    replicas uncover that a leader acknowledges alone. Raises PlanError and SetupError."""
    remove_earlier(path)
    if os.path.lexists(path) and not (path.is_file() and path.stat().st_size == 0):
        raise PlanError(f"--patch: {path} exists, and is no patch of the lab; name another file")
    configuration = audit.groups[0].judged.subject.configuration if audit.groups else None
    if configuration is None or configuration.form is None or configuration.named.source is None:
        text = "Make them yourself. A patch needs the files of one cluster, for which there is a forecast."
        return Patch(_OF_AUDIT, steps=(ManualStep(StepKind.EDIT, text),))
    wanted, in_code = [*_fixes(audit)], [*dict.fromkeys(_steps_in_code(audit))]
    if configuration.inventory.has_only_clients:
        return _patch_of_clients(audit, configuration.named, in_code, path)
    draft = _draft(configuration.named, (one.setting for one in wanted))
    before, outcomes = draft.whole_cluster(), list[Outcome]()
    while wanted:
        outcomes += draft.change(wanted)
        tried = {(one.wanted.setting, one.wanted.topic) for one in outcomes}
        after = audit_cluster(draft.state.configuration)
        fixes = _fixes(replace(after, findings=tuple(mark_accepted(after.findings, accepted))))
        wanted = [one for one in fixes if (one.setting, one.topic) not in tried]
    return _finished(patch_of(_OF_AUDIT, outcomes, in_code), draft, before, outcomes, path)


def _patch_of_clients(audit: Audit, named: Named, in_code: Sequence[ManualStep], path: Path) -> Patch:
    """Return the patch for clients whose cluster no file describes. Their fixes uncover no others."""
    wanted = [*_fixes(audit)]
    try:
        draft = Draft(named)
    except PlanError:  # only a build file shows the system
        findings = filter(_is_to_fix, audit.findings)
        steps = (ManualStep(StepKind.APPLICATION, f"For {one.where}: {one.change}.") for one in findings)
        return Patch(_OF_AUDIT, steps=tuple(steps))
    before, outcomes = draft.whole_cluster(), draft.change(wanted)
    return _finished(patch_of(_OF_AUDIT, outcomes, in_code), draft, before, outcomes, path)


def _steps_in_code(audit: Audit) -> Iterator[ManualStep]:
    for finding in filter(_is_to_fix, audit.findings):
        for fix in (fix for fix in finding.fixes if fix.is_in_code):
            yield ManualStep(StepKind.APPLICATION, f"For {finding.where}: {fix}.")


def _fixes(audit: Audit) -> Iterator[Wanted]:
    """Yield each setting that the findings want changed, once for each topic.

    Where two findings want different values, the worse finding decides.
    """
    topics = {str(topic): topic for group in audit.groups for topic in group.topics}
    subject, seen = audit.groups[0].judged.subject, set()
    for finding in filter(_is_to_fix, audit.findings):
        own = [topics.get(name) for name in finding.topics] or [None]
        for fix in (fix for fix in finding.fixes if not fix.is_in_code):
            name = subject.name_of(fix.setting)
            is_shared = subject.values.declared.scope_of(name) is Scope.SERVER
            for topic in own[:READ_SINGLY] if is_shared else own:
                if (name, topic) not in seen:
                    seen.add((name, topic))
                    yield Wanted(fix.setting, fix.value, topic)


def _is_to_fix(finding: Finding) -> bool:
    if finding.is_accepted or finding.severity is Severity.FACT:
        return False
    return finding.rule != known_defect.id or is_broken_promise(finding)


def _of_steps(named: Named, steps: Sequence[AdviceStep], paths: list[Path]) -> Iterator[tuple[AdviceStep, Patch]]:
    """Yield each step with the lines of its patch, and that patch, which applies on top of the one before."""
    if not steps:
        return
    draft = _draft(named, (change.setting for step in steps for change in step.changes))
    topic = draft.state.configuration.inventory.tried
    earlier: list[ManualStep] = []
    for step in steps:
        wanted = [Wanted(key, value, topic) for key, value in step.remedy.settings.items()]
        title = f"To apply the advice {_PURPOSES[step.goal]}"
        before = draft.whole_cluster()
        outcomes = draft.change(wanted)
        patch = _finished(patch_of(title, outcomes, [*earlier, *_of_topology(step)]), draft, before, outcomes, paths[0])
        yield replace(step, changes=tuple(_with_lines(change, outcomes, before) for change in step.changes)), patch
        paths = paths[1:] if patch.path else paths
        earlier = [ManualStep(StepKind.PREREQUISITE, f"First apply the advice {_PURPOSES[step.goal]}.")]


def _with_lines(change: Change, outcomes: Sequence[Outcome], files: Configuration) -> Change:
    """Return a change with the lines of the patch, if that makes it."""
    edits = [edit for outcome in outcomes if outcome.wanted.setting == change.setting for edit in outcome.edits]
    names = {path.resolve(): path for path in files.inventory.paths.values()}
    return replace(change, hunks=hunks_of_edits(edits, names)) if edits else change


def _of_topology(step: AdviceStep) -> Iterator[ManualStep]:
    if changes := [change for change in step.changes if change.kind is ChangeKind.TOPOLOGY]:
        text = f"First change the cluster to {listed([*map(str, changes)])}, which no patch does."
        if step.remedy.settings:
            text += " The settings below need that, and may stop sends without it. New nodes need them, too."
        yield ManualStep(StepKind.PREREQUISITE, text)
    yield from (ManualStep(StepKind.APPLICATION, one.needs_of_clients) for one in changes if one.needs_of_clients)


def _draft(named: Named, advised: Iterable[str]) -> Draft:
    """Return the files without each --set of an advised setting, which would hide what they say."""
    draft = Draft(named)
    name_of = draft.state.subject(None).name_of
    names = {*map(name_of, advised)}
    kept = tuple(text for text in named.settings if name_of(text.partition("=")[0].strip()) not in names)
    return draft if len(kept) == len(named.settings) else Draft(replace(named, settings=kept))


def _finished(patch: Patch, draft: Draft, before: Configuration, outcomes: Sequence[Outcome], path: Path) -> Patch:
    """Write the edits that a draft has got since it was the whole cluster ``before``, if any, and add what must be done
    first."""
    old, by_hand = audit_cluster(before), [one.wanted for one in outcomes if not one.is_patched]
    patch = replace(patch, steps=(*patch.steps, *new_errors(old, draft, by_hand)))
    if not (revisions := draft.take_revisions()):
        return patch
    named = draft.state.configuration.named
    cautions = (*reliance_on_options(named), *dangers_of_restart(old))
    return written(replace(patch, steps=(*patch.steps, *cautions)), revisions, named.source or Path(), path)
