"""The audit's rule forecast-loss: an error if the settings let a single kill, pause or partition lose messages, and no
other error names the cause. So the audit never predicts such a loss and exits with 0."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.remedy import Remedy
from checkers.text.formatting import listed
from lab.advice.audit.result import Group, JudgedTopic
from lab.advice.audit.rule_input import match_at_setting
from lab.advice.audit.rules.replication import early_acknowledgement, failover_loses, single_copy
from lab.advice.audit.rules.settings import NO_ACKNOWLEDGEMENT
from lab.advice.events.catalogue import EVENTS
from lab.advice.events.claimed_advice import claimed_advice
from lab.advice.findings.finding import Counted, Finding, Severity
from lab.advice.findings.forecast import Failure, Forecast
from lab.advice.findings.rule import Match, Rule
from lab.advice.grouping import grouped

_OF_BROKERS: Final = frozenset({single_copy.id, failover_loses.id, NO_ACKNOWLEDGEMENT.id})
"""The rules that name why the settings allow a loss when a broker fails."""


@Rule[JudgedTopic](
    id="forecast-loss",
    finds="a forecast loss by one kill, pause or cut whose cause no other error names",
    severity=Severity.LOSS,
    change="`lab assess` tries the event, and searches for settings that survive it",
    about="replication",
    counted=Counted.BY_MEASURE,
)
def forecast_loss(judged: JudgedTopic) -> Iterator[Match]:
    """Yield a match for each reason of such a loss that no error of the topic reports."""
    unexplained = [forecast for forecast in judged.forecasts if forecast.is_error and not _has_error(forecast, judged)]
    for why, forecasts in grouped(unexplained, lambda forecast: forecast.why).items():
        names = [forecast.event for forecast in forecasts]
        remedy = claimed_advice(judged.subject, (event for event in EVENTS if event.name in names))
        claims = judged.subject.claims
        if not (remedy or claims.written) and claims.to_sync and Failure.QUICK_RESTART in forecasts[0].failures:
            remedy = judged.subject.lacking(claims.to_sync.settings)  # only an fsync gets messages out of its memory
        setting = next(iter(Remedy.from_table(remedy).settings), "")
        match = match_at_setting(judged.subject, f"the forecast has a loss in {listed(names)}", setting, remedy)
        yield replace(match, cost=why.rstrip("."))


def with_forecast_errors(findings: Sequence[Finding], groups: Sequence[Group]) -> list[Finding]:
    """Return a cluster's findings, with an error for each loss by one kill, pause or cut in the forecasts of its
    ``groups`` of topics. A known defect that causes such a loss becomes that error itself."""
    losses = [forecast for group in groups for forecast in group.judged.forecasts if forecast.is_error]
    defects = {kind for forecast in losses for kind in forecast.defects}
    completed = [
        replace(finding, is_error=True, is_general=False) if finding.kind in defects else finding
        for finding in findings
    ]
    for group in groups:
        topics = tuple(map(str, group.topics))
        completed += (replace(finding, topics=topics) for finding in forecast_loss.findings(group.judged))
    return completed


def _has_error(forecast: Forecast, judged: JudgedTopic) -> bool:
    """Return whether an error names the cause of a forecast loss. Accepting that error then excuses the loss."""
    if forecast.defects:
        return True
    is_of_consumers = forecast.loses_only_deliveries or Failure.CONSUMER_DOWN in forecast.failures
    rules = {early_acknowledgement.id} if is_of_consumers else _OF_BROKERS
    return any(
        finding.is_error
        and (finding.ids & rules or (finding.severity is Severity.LOSS and finding.harms(forecast.failures)))
        for finding in judged.findings
    )
