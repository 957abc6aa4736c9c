"""Warns of what to do before a proposed configuration patch is deployed, by auditing the files without and with it."""

from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.formatting import joined, listed
from lab.advice.audit.audit import audit_cluster
from lab.advice.audit.result import Audit
from lab.advice.audit.rules.start import refused_at_start
from lab.advice.audit.shared_fixes import new_failures
from lab.advice.audit.version_rules import is_broken_promise
from lab.advice.config_parsing.configuration import Named
from lab.advice.config_parsing.editing import ManualStep, StepKind
from lab.advice.findings.finding import Severity
from lab.advice.findings.forecast import Failure
from lab.advice.patches.draft import Draft, Wanted
from lab.errors import PlanError

TOPICS_NAMED: Final = 8


def reliance_on_options(named: Named) -> Iterator[ManualStep]:
    """Yield a step if options have described the cluster in place of its files."""
    options = [f"`--set {text.partition('=')[0]}`" for text in named.settings]
    options += [f"`--{name} {value}`" for name, value in (("replicas", named.replicas), ("mode", named.mode)) if value]
    if options:
        text = f"Make sure that your cluster is as {listed(options)} described it. The patch relies on that."
        yield ManualStep(StepKind.PREREQUISITE, text)


def dangers_of_restart(audit: Audit) -> Iterator[ManualStep]:
    """Yield a warning if the rolling restart that deploys a patch may lose the stored messages, or may not end."""
    restart = frozenset({Failure.PROCESS_ENDS, Failure.REPLACEMENT})
    losses = (one for one in audit.findings if one.severity is Severity.LOSS and one.harms(restart))
    if kinds := sorted({f"`{one.kind}`" for one in losses}):
        text = (
            f"A restart of the servers may lose the stored messages, since `lab audit` reports {listed(kinds)}. Before "
            "any restart, stop the producers and let all messages be consumed."
        )
        yield ManualStep(StepKind.PREREQUISITE, text)
    for finding in (finding for finding in audit.findings if finding.rule == refused_at_start.id):
        yield ManualStep(StepKind.PREREQUISITE, f"Correct {finding.where}, since {finding.sentence}")


def new_errors(before: Audit, draft: Draft, by_hand: Sequence[Wanted]) -> Iterator[ManualStep]:
    """Yield the harm that the settings do to any topic, such as sends that now need every node.

    The servers' settings count also if the user makes them ``by_hand``, since they reach all topics as well.
    """
    try:
        after = audit_cluster(draft.whole_cluster(by_hand))
    except PlanError as error:
        reason = " ".join(str(error).split())
        yield ManualStep(StepKind.PREREQUISITE, f"These settings alone cannot work: {reason}")
        return
    for finding, harmed in new_failures(before.findings, after.findings):
        whom = f" for {joined(harmed, TOPICS_NAMED)}" if finding.topics else ""
        text = f"With these settings alone, `lab audit` reports `{finding.kind}`{whom}: {finding.sentence}"
        yield ManualStep(StepKind.PREREQUISITE, text)
    yield from _broken_promises(before, after)


def _broken_promises(before: Audit, after: Audit) -> Iterator[ManualStep]:
    """Yield a warning if known defects break a promise that only the new settings make. One that fails the audit is
    among the `new_failures`."""
    known = {finding.kind for finding in filter(is_broken_promise, before.findings)}
    broken = filter(is_broken_promise, after.findings)
    if kinds := [f"`{finding.kind}`" for finding in broken if finding.kind not in known and not finding.is_error]:
        text = f"Read what `lab audit` then says about {listed(kinds)}: this version may lose messages all the same."
        yield ManualStep(StepKind.PREREQUISITE, text)
