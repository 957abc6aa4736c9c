"""Writes the changes that `lab assess` or `lab audit` recommends as patches of the user's configuration files."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.declarations.remedy import ChangeKind
from checkers.text.formatting import listed
from lab.advice.assessment.result import AdviceStep, Candidate, Change, Goal
from lab.advice.audit.accepting import mark_accepted
from lab.advice.audit.audit import READ_SINGLY, audit_cluster
from lab.advice.audit.result import Audit
from lab.advice.config_parsing.configuration import Configuration, Named
from lab.advice.config_parsing.editing import ManualStep, StepKind
from lab.advice.config_parsing.inventory import TopicId
from lab.advice.discovery.misread_lines import misread_texts
from lab.advice.findings.finding import Finding, Severity
from lab.advice.grouping import grouped
from lab.advice.patches.cautions import dangers_of_restart, new_errors, reliance_on_options
from lab.advice.patches.corrections import CorrectedFiles, corrected_files
from lab.advice.patches.documents import Revision
from lab.advice.patches.draft import Draft, Outcome, Wanted
from lab.advice.patches.hunks import hunks_of_edits
from lab.advice.patches.patch import Patch
from lab.advice.patches.writing import patch_of, remove_earlier, written
from lab.errors import PlanError, deferred_write_error
from lab.plan.settings.declared import Scope

FIRST_PATCH: Final = "advice.patch"
SECOND_PATCH: Final = "advice-2.patch"
SERVERS_PATCH: Final = "advice-servers.patch"
_AUDIT_TITLE: Final = "To apply the fixes"
_NO_CLUSTER: Final = ManualStep(
    StepKind.EDIT, "Make the other fixes yourself and audit again, since these files form no cluster with a forecast."
)
_NO_FILES: Final = ManualStep(
    StepKind.EDIT, "No patch was written, since there are no files to edit. Apply the fixes by hand."
)
_PURPOSES: Final = {
    Goal.ONE_NODE: "against the failure of one node",
    Goal.POWER_CUT: "against a power cut of all nodes",
    Goal.SERVERS_ALONE: "for the servers alone",
}


def write_advice_patches(candidate: Candidate, folder: Path) -> Candidate:
    """Write the advice for a cluster into `folder` as patches of the user's files, one for each step (set of changes).

    Patches of an earlier call are removed. Return the cluster's result with the new patches, and with the patched lines
    in each advised change. A cluster that was given as a plan or without files gets none. Raises SetupError.
    """
    for name in (FIRST_PATCH, SECOND_PATCH, SERVERS_PATCH):
        remove_earlier(folder / name)
    named = candidate.configuration.named
    if named.source is None or named.source.suffix.lower() == ".toml":
        return candidate
    topic = candidate.configuration.inventory.tried
    steps = [step for step in candidate.steps if step.changes]
    main_steps = [step for step in steps if step.goal is not Goal.SERVERS_ALONE]
    server_steps = [step for step in steps if step.goal is Goal.SERVERS_ALONE]
    try:
        patched = [*_write_step_patches(named, topic, main_steps, [folder / FIRST_PATCH, folder / SECOND_PATCH])]
        has_first = any(patch.path for _, patch in patched)
        patched += _write_step_patches(
            named, topic, server_steps, [folder / (SERVERS_PATCH if has_first else FIRST_PATCH)]
        )
    except PlanError as error:
        note = f"There is no patch, since the files cannot be read without a run: {' '.join(str(error).split())}"
        return replace(candidate, notes=(*candidate.notes, note))
    patched_by_goal = {step.goal: step for step, _ in patched}
    steps = [patched_by_goal.get(step.goal, step) for step in candidate.steps]
    return replace(candidate, steps=tuple(steps), patches=tuple(patch for _, patch in patched))


def write_audit_patch(audit: Audit, path: Path, accepted: Sequence[str] = ()) -> Patch:
    """Write a patch to `path` that fixes the errors and warnings of an audit which are not `accepted`, and return it.

    Misread lines are corrected first, and the other fixes are those that the corrected files need. A fix may uncover
    another finding, as more replicas uncover that a leader acknowledges alone. So the changed files are audited again
    until nothing new is left to fix. Raises PlanError and SetupError.
    """
    try:
        patch = _write_fixes(audit, path, accepted)
    except PlanError:
        remove_earlier(path)
        raise
    if patch.path is None:
        remove_earlier(path)
    return patch


def _write_fixes(audit: Audit, path: Path, accepted: Sequence[str]) -> Patch:
    open_rules = {finding.rule for finding in filter(_needs_fix, audit.findings)}
    accepted_rules = {finding.rule for finding in audit.findings if finding.is_accepted} - open_rules
    files = corrected_files(audit.named, audit.misread_lines, accepted_rules)
    line_steps = [*_misread_line_steps(files)]
    corrected = tuple(str(line.place) for line in files.corrected)
    corrected_audit = _audit_of_corrected(audit.named, files, accepted) if corrected else audit
    if corrected_audit is None or not corrected_audit.groups:
        patch = Patch(_AUDIT_TITLE, corrected=corrected, steps=(*line_steps, _NO_CLUSTER))
        return (
            written(patch, files.revisions, audit.named.source or Path(), path, is_named=True) if corrected else patch
        )
    audit = corrected_audit
    configuration = audit.groups[0].judged.subject.configuration
    if configuration.form is None or configuration.named.source is None:
        return Patch(_AUDIT_TITLE, steps=(_NO_FILES,))
    fixes = [*_wanted_fixes(audit)]
    code_steps = [*dict.fromkeys(_source_code_steps(audit))]
    if configuration.inventory.has_only_clients:
        return _write_client_patch(audit, configuration.named, code_steps, path)

    draft = _open_draft(configuration.named, (fix.setting for fix in fixes), files.revisions)
    before = draft.whole_cluster()
    outcomes: list[Outcome] = []
    next_audit = audit
    while fixes:
        outcomes += draft.change(fixes)
        tried = {(outcome.wanted.setting, outcome.wanted.topic) for outcome in outcomes}
        next_audit = audit_cluster(draft.state.configuration)
        next_audit = replace(next_audit, findings=tuple(mark_accepted(next_audit.findings, accepted)))
        fixes = [fix for fix in _wanted_fixes(next_audit) if (fix.setting, fix.topic) not in tried]
    steps = [*line_steps, *_remaining_error_steps(audit, next_audit), *code_steps]
    patch = replace(patch_of(_AUDIT_TITLE, outcomes, steps), corrected=corrected)
    return _write_draft(patch, draft, before, outcomes, path, is_named=True)


def _audit_of_corrected(named: Named, files: CorrectedFiles, accepted: Sequence[str]) -> Audit | None:
    """Return the audit of a source whose misread lines are corrected; None if its files are still refused."""
    try:
        audit = audit_cluster(Draft(named, files.revisions).state.configuration)
    except PlanError:
        return None
    return replace(audit, findings=tuple(mark_accepted(audit.findings, accepted)))


def _misread_line_steps(files: CorrectedFiles) -> Iterator[ManualStep]:
    """Yield a warning if lines were corrected, and an instruction for each misread line that was not."""
    if files.corrected:
        text = (
            "The corrected lines may give a running server another role, group or folder, and it may then lose its "
            "stored messages. Before any restart, stop the producers and let all messages be consumed."
        )
        yield ManualStep(StepKind.PREREQUISITE, text)
    for text in misread_texts(files.remaining):
        yield ManualStep(StepKind.EDIT, f"Correct this yourself: {text}")


def _write_client_patch(audit: Audit, named: Named, code_steps: Sequence[ManualStep], path: Path) -> Patch:
    """Write and return the patch that fixes an audit's findings if the user's files describe only clients, and no
    cluster.

    The patched files are not audited again, since fixes of clients uncover no other findings. `code_steps` are the
    changes that the user has to make in source code.
    """
    fixes = [*_wanted_fixes(audit)]
    try:
        draft = Draft(named)
    except PlanError:  # only a build file shows the system
        findings = filter(_needs_fix, audit.findings)
        steps = (ManualStep(StepKind.APPLICATION, f"For {finding.where}: {finding.change}.") for finding in findings)
        return Patch(_AUDIT_TITLE, steps=tuple(steps))
    before = draft.whole_cluster()
    outcomes = draft.change(fixes)
    return _write_draft(patch_of(_AUDIT_TITLE, outcomes, code_steps), draft, before, outcomes, path, is_named=True)


def _source_code_steps(audit: Audit) -> Iterator[ManualStep]:
    """Yield an instruction for each fix that the user has to make in source code, which no patch edits."""
    for finding in filter(_needs_fix, audit.findings):
        for fix in finding.fixes:
            if fix.is_in_code:
                yield ManualStep(StepKind.APPLICATION, f"For {finding.where}: {fix}.")


def _remaining_error_steps(before: Audit, after: Audit) -> Iterator[ManualStep]:
    """Yield an instruction for each kind of error that the patch leaves, such as a store without a volume. `new_errors`
    names those that it adds, and misread lines have their own steps."""
    errors = {finding.kind for finding in before.findings if finding.is_error and not finding.comes_first}
    remaining = (one for one in after.findings if one.kind in errors and _needs_fix(one) and not one.fixes)
    for kind, (first, *_) in grouped(remaining, lambda finding: finding.kind).items():
        yield ManualStep(
            StepKind.EDIT, f"No patch cures `{kind}` ({first.where}: {first.problem}). Fix: {first.change}."
        )


def _wanted_fixes(audit: Audit) -> Iterator[Wanted]:
    """Yield each setting in a configuration file that the findings of an audit want changed, once for each topic.

    Where two findings want different values, the worse finding decides, since it comes first.
    """
    topics_by_name = {str(topic): topic for group in audit.groups for topic in group.topics}
    subject = audit.groups[0].judged.subject
    seen = set()
    for finding in filter(_needs_fix, audit.findings):
        topics = [topics_by_name.get(name) for name in finding.topics] or [None]
        for fix in finding.fixes:
            if fix.is_in_code:
                continue
            name = subject.name_of(fix.setting)
            is_server_setting = subject.values.declared.scope_of(name) is Scope.SERVER
            affected_topics = topics[:READ_SINGLY] if is_server_setting else topics
            for topic in affected_topics:
                if (name, topic) not in seen:
                    seen.add((name, topic))
                    yield Wanted(fix.setting, fix.value, topic)


def _needs_fix(finding: Finding) -> bool:
    """Return whether a patch should fix a finding: it is an error or a warning, and not accepted."""
    return not finding.is_accepted and finding.severity is not Severity.FACT


def _write_step_patches(
    named: Named, topic: TopicId | None, steps: Sequence[AdviceStep], paths: list[Path]
) -> Iterator[tuple[AdviceStep, Patch]]:
    """Write a patch of the user's files for each step (set of changes) of the advice for the tested `topic`, to the
    next unused one of `paths`.

    Yield the step, with the patched lines in its changes, and its patch. Each patch applies on top of the one before.
    """
    if not steps:
        return
    draft = _open_draft(named, (change.setting for step in steps for change in step.changes))
    topic = topic or draft.state.configuration.inventory.tried
    prerequisites: list[ManualStep] = []
    for step in steps:
        purpose = _PURPOSES[step.goal]
        before = draft.whole_cluster()
        outcomes = draft.change([Wanted(key, value, topic) for key, value in step.remedy.settings.items()])
        patch = patch_of(f"To apply the advice {purpose}", outcomes, [*prerequisites, *_topology_steps(step)])
        with deferred_write_error():
            patch = _write_draft(patch, draft, before, outcomes, paths[0])
        changes = tuple(_attach_patched_lines(change, outcomes, before) for change in step.changes)
        yield replace(step, changes=changes, patch=patch), patch
        if patch.path:
            paths = paths[1:]
        prerequisites = [ManualStep(StepKind.PREREQUISITE, f"First apply the advice {purpose}.")]


def _attach_patched_lines(change: Change, outcomes: Sequence[Outcome], files: Configuration) -> Change:
    """Return an advised change with the lines that a patch edits for it, so that it can be shown as a diff.

    `outcomes` has the edits of the patch for each setting, and `files` is the user's configuration before them. A
    change without an edit is returned as it is.
    """
    edits = [edit for outcome in outcomes if outcome.wanted.setting == change.setting for edit in outcome.edits]
    names = {path.resolve(): path for path in files.inventory.paths.values()}
    return replace(change, hunks=hunks_of_edits(edits, names)) if edits else change


def _topology_steps(step: AdviceStep) -> Iterator[ManualStep]:
    """Yield instructions for the advised changes that no patch can make: those of the topology, such as more replicas,
    and what the application must change with them."""
    changes = [change for change in step.changes if change.kind is ChangeKind.TOPOLOGY]
    if not changes:
        return
    text = f"First change the cluster to {listed([*map(str, changes)])}, which no patch does."
    if step.remedy.settings:
        text += " The settings below need that, and may stop sends without it. New nodes need them, too."
    yield ManualStep(StepKind.PREREQUISITE, text)
    for change in changes:
        if change.needs_of_clients:
            yield ManualStep(StepKind.APPLICATION, change.needs_of_clients)


def _open_draft(named: Named, advised: Iterable[str], revisions: Mapping[Path, Revision] | None = None) -> Draft:
    """Return an editable copy of the user's files. Each --set of an `advised` setting is dropped, since it would hide
    what the files say about that setting. ``revisions`` are earlier edits."""
    draft = Draft(named, revisions)
    name_of = draft.state.subject(None).name_of
    advised_names = {*map(name_of, advised)}
    kept_options = tuple(
        text for text in named.settings if name_of(text.partition("=")[0].strip()) not in advised_names
    )
    return (
        draft if len(kept_options) == len(named.settings) else Draft(replace(named, settings=kept_options), revisions)
    )


def _write_draft(
    patch: Patch,
    draft: Draft,
    before: Configuration,
    outcomes: Sequence[Outcome],
    path: Path,
    *,
    is_named: bool = False,
) -> Patch:
    """Write the edits in `draft`, a copy of the user's files, to the patch file `path`. Return `patch` with warnings
    for the user added to its instructions. No file is written if there are no new edits.

    The warnings name errors that the edits add, options that the result relies on, and dangers of the restart. `before`
    is the cluster without the edits, and `outcomes` says which changes the draft could make.
    """
    audit_before = audit_cluster(before)
    manual_changes = [outcome.wanted for outcome in outcomes if not outcome.is_patched]
    patch = replace(patch, steps=(*patch.steps, *new_errors(audit_before, draft, manual_changes)))
    revisions = draft.take_revisions()
    if not (revisions or manual_changes):
        return patch
    named = draft.state.configuration.named
    cautions = (*reliance_on_options(named), *dangers_of_restart(audit_before))
    patch = replace(patch, steps=(*patch.steps, *cautions))
    return written(patch, revisions, named.source or Path(), path, is_named=is_named) if revisions else patch
