"""Turns the advice of an assessment, or the fixes of an audit, into patches."""

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.remedy import ChangeKind
from checkers.text.formatting import listed
from lab.assessment.result import AdviceStep, Candidate, Goal
from lab.audit.accepting import with_accepted
from lab.audit.audit import READ_SINGLY, audit_of
from lab.audit.result import Audit
from lab.audit.version_rules import known_defect
from lab.errors import PlanError
from lab.findings.finding import Finding, Severity
from lab.findings.forecast import Failure
from lab.patches.draft import Draft, Outcome, Wanted
from lab.patches.patch import Patch
from lab.patches.writing import patch_of, remove_earlier, written
from lab.settings.declared import Scope
from lab.systems.reading.configuration import Configuration, Named
from lab.systems.reading.editing import ManualStep, StepKind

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
    """Write a patch for each step of the advice into a folder, and return the candidate with them. Raises
    SetupError."""
    for name in (FIRST, SECOND, OF_SERVERS):
        remove_earlier(folder / name)
    named, steps = candidate.configuration.named, [step for step in candidate.steps if step.changes]
    if named.source is None or named.source.suffix.lower() == ".toml":
        return candidate
    chain = [step for step in steps if step.goal is not Goal.SERVERS_ALONE]
    alone = [step for step in steps if step.goal is Goal.SERVERS_ALONE]
    try:
        patches = [*_of_steps(named, chain, [folder / FIRST, folder / SECOND])]
        patches += _of_steps(named, alone, [folder / (OF_SERVERS if any(one.path for one in patches) else FIRST)])
    except PlanError as error:
        note = f"There is no patch, since the files cannot be read without a run: {' '.join(str(error).split())}"
        return replace(candidate, notes=(*candidate.notes, note))
    return replace(candidate, patches=tuple(patches))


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
    wanted = [*_fixes(audit)]
    draft = _draft(configuration.named, (one.setting for one in wanted))
    before, outcomes = draft.state.configuration, list[Outcome]()
    while wanted:
        outcomes += draft.change(wanted)
        tried = {(one.wanted.setting, one.wanted.topic) for one in outcomes}
        after = audit_of(draft.state.configuration)
        fixes = _fixes(replace(after, findings=tuple(with_accepted(after.findings, accepted))))
        wanted = [one for one in fixes if (one.setting, one.topic) not in tried]
    return _finished(patch_of(_OF_AUDIT, outcomes, ()), draft, before, path)


def _fixes(audit: Audit) -> Iterator[Wanted]:
    """Yield each setting that the findings want changed, once for each topic.

    Where two findings want different values, the worse finding decides.
    """
    topics = {str(topic): topic for group in audit.groups for topic in group.topics}
    subject, seen = audit.groups[0].judged.subject, set()
    for finding in filter(_is_to_fix, audit.findings):
        own = [topics.get(name) for name in finding.topics] or [None]
        for fix in finding.fixes:
            name = subject.name_of(fix.setting)
            is_shared = subject.values.declared.scope_of(name) is Scope.SERVER
            for topic in own[:READ_SINGLY] if is_shared else own:
                if (name, topic) not in seen:
                    seen.add((name, topic))
                    yield Wanted(fix.setting, fix.value, topic)


def _is_to_fix(finding: Finding) -> bool:
    return not (finding.is_accepted or finding.severity is Severity.FACT or finding.rule == known_defect.id)


def _of_steps(named: Named, steps: Sequence[AdviceStep], paths: list[Path]) -> Iterator[Patch]:
    """Yield patches of which each applies on top of the one before."""
    if not steps:
        return
    draft = _draft(named, (change.setting for step in steps for change in step.changes))
    topic = draft.state.configuration.inventory.tried
    earlier: list[ManualStep] = []
    for step in steps:
        wanted = [Wanted(key, value, topic) for key, value in step.remedy.settings.items()]
        title = f"To apply the advice {_PURPOSES[step.goal]}"
        before = draft.state.configuration
        patch = patch_of(title, draft.change(wanted), [*earlier, *_of_topology(step)])
        patch = _finished(patch, draft, before, paths[0])
        yield patch
        paths = paths[1:] if patch.path else paths
        earlier = [ManualStep(StepKind.PREREQUISITE, f"First apply the advice {_PURPOSES[step.goal]}.")]


def _of_topology(step: AdviceStep) -> Iterator[ManualStep]:
    if changes := [change for change in step.changes if change.kind is ChangeKind.TOPOLOGY]:
        text = f"First change the cluster to {listed([*map(str, changes)])}, which no patch does."
        if step.remedy.settings:
            text += " The settings below need that, and may stop sends without it. New nodes need them, too."
        yield ManualStep(StepKind.PREREQUISITE, text)


def _draft(named: Named, advised: Iterable[str]) -> Draft:
    """Return the files without each --set of an advised setting, which would hide what they say."""
    draft = Draft(named)
    name_of = draft.state.subject(None).name_of
    names = {*map(name_of, advised)}
    kept = tuple(text for text in named.settings if name_of(text.partition("=")[0].strip()) not in names)
    return draft if len(kept) == len(named.settings) else Draft(replace(named, settings=kept))


def _finished(patch: Patch, draft: Draft, before: Configuration, path: Path) -> Patch:
    """Write the edits that a draft has got since ``before``, if any, and add what they rely on."""
    if not (revisions := draft.take_revisions()):
        return patch
    old, new = audit_of(before), audit_of(draft.state.configuration)
    cautions = (*_of_options(before.named), *_losses_by_restart(old), *_new_errors(old, new))
    return written(replace(patch, steps=(*patch.steps, *cautions)), revisions, before.named.source or Path(), path)


def _of_options(named: Named) -> Iterator[ManualStep]:
    options = [f"`--set {text.partition('=')[0]}`" for text in named.settings]
    options += [f"`--{name} {value}`" for name, value in (("replicas", named.replicas), ("mode", named.mode)) if value]
    if options:
        text = f"Make sure that your cluster is as {listed(options)} described it. The patch relies on that."
        yield ManualStep(StepKind.PREREQUISITE, text)


def _losses_by_restart(audit: Audit) -> Iterator[ManualStep]:
    """Yield a warning if the rolling restart that deploys a patch may itself lose the stored messages."""
    restart = frozenset({Failure.PROCESS_ENDS, Failure.REPLACEMENT})
    losses = (one for one in audit.findings if one.severity is Severity.LOSS and one.harms(restart))
    if kinds := sorted({f"`{one.kind}`" for one in losses}):
        text = (
            f"A restart of the servers may lose the stored messages, since `lab audit` reports {listed(kinds)}. Before "
            "any restart, stop the producers and let all messages be consumed."
        )
        yield ManualStep(StepKind.PREREQUISITE, text)


def _new_errors(before: Audit, after: Audit) -> Iterator[ManualStep]:
    """Yield the harm that the patch does by itself, such as sends that now need every node."""
    known = {finding.kind for finding in before.findings if finding.is_error}
    for kind, finding in {one.kind: one for one in after.findings if one.is_error and one.kind not in known}.items():
        text = f"With the patch alone, {finding.sentence} `lab audit` then reports `{kind}`."
        yield ManualStep(StepKind.PREREQUISITE, text)
