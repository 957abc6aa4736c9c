"""Renders what `lab assess` prints before it starts a server: the audit's findings, and the tests that it will skip."""

from collections.abc import Collection, Iterator, Sequence

from checkers.document.terminal import screen_width
from checkers.text.wrapping import wrap
from lab.advice.assessment.rendering.summary import untested_code_text
from lab.advice.assessment.untested_code import untested_code_findings
from lab.advice.audit import report
from lab.advice.audit.audit import audit_cluster
from lab.advice.audit.sources import auditable_configuration
from lab.advice.config_parsing.configuration import Configuration
from lab.advice.events.catalogue import EVENTS
from lab.errors import PlanError, SetupError


def opening_lines(configurations: Sequence[Configuration], only: Collection[str], *, has_root: bool) -> Iterator[str]:
    """Yield the lines that `lab assess` prints before it runs anything: the events that will be skipped for lack of
    root, and the audit of each cluster. `only` has the events of --only, if any."""
    skipped = [event.name for event in EVENTS if event.needs_root and (not only or event.name in only)]
    if skipped and not has_root and not all(configuration.tables.get("simulated") for configuration in configurations):
        yield from wrap(f"Skipped without --sudo: {', '.join(skipped)}", screen_width())
    for configuration in configurations:
        if text := opening_text(configuration, screen_width()):
            yield from wrap(f"Audit of {configuration.name}:", screen_width())
            yield from text.splitlines()


def opening_text(configuration: Configuration, width: int = 80) -> str:
    """Return the audit's findings and forecast for a cluster, which `lab assess` prints before its runs.

    It is empty if the cluster is known only after a start, or if its settings cannot work, which the checks of its
    plans then report.
    """
    try:
        configuration = auditable_configuration(configuration)
        topic_lines = [line for text in configuration.topic_lines for line in wrap(text, width)]
        audit = audit_cluster(configuration)
        assert audit.judge_topic is not None
        tried = configuration.inventory.tried
        untested = untested_code_findings(configuration, audit.judge_topic(tried).subject)
        code_lines = [line for finding in untested for line in wrap(untested_code_text(finding), width)]
        return "\n".join([*topic_lines, *report.opening_lines(audit, tried, width), *code_lines])
    except PlanError, SetupError:
        return ""
