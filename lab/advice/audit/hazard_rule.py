"""The class of audit rules that report a risky setting, such as a short retention, which a broker's own code has found.

Each broker lists these risks as `Hazard` values in its `Outlook`.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from checkers.declarations.claims import Claims
from checkers.declarations.loss_bounds import Hazard, HazardKind
from lab.advice.audit.rule_input import RuleInput, add_assumption, match_at_setting
from lab.advice.events.consumer_absence import CONSUMER_AWAY
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Counted, Severity
from lab.advice.findings.forecast import Failure
from lab.advice.findings.hazards import amount_text, limits_of_absence
from lab.advice.findings.rule import Match, Rule
from lab.plan.settings.declared import Scope


@dataclass(frozen=True, kw_only=True)
class HazardRule(Rule[RuleInput]):
    """A rule whose id is a `HazardKind`, and that matches each hazard of that kind."""

    problem: str  # may have {setting}, {amount} and {deletes}
    match_severity: Callable[[Hazard, Claims], Severity] | None = None  # if a match may be milder than the rule
    harmful_failures: Callable[[Claims], Iterable[Failure]] = (
        lambda _: ()
    )  # each of these failures alone loses messages
    counted: Counted = Counted.BY_MEASURE

    def __post_init__(self) -> None:
        """Make `matches` the check of the rule. The dataclass is frozen, so a plain assignment would fail."""
        object.__setattr__(self, "check", self.matches)

    def matches(self, rule_input: RuleInput) -> Iterator[Match]:
        """Yield a match for each risky setting (`Hazard`) of the topic that is of this rule's kind, such as an age
        limit."""
        kind = HazardKind(self.id)
        for hazard in rule_input.subject.claims.outlook.hazards:
            if hazard.kind is kind:
                yield self._hazard_match(rule_input.subject, hazard)

    def _hazard_match(self, subject: Subject, hazard: Hazard) -> Match:
        """Return the match that reports one risky setting: its line, its severity, its fix, and the command or the
        failure event that demonstrates the harm."""
        claims = subject.claims
        severity = self._hazard_severity(hazard, claims)
        remedy = {} if severity is Severity.FACT else hazard.remedy.settings
        match = match_at_setting(subject, self._problem_text(subject, hazard), hazard.setting, remedy)
        match = replace(match, severity=severity, amount=amount_text(hazard), condition=hazard.condition)
        if hazard.is_diverted:
            return replace(match, change="consume the dead-letter queue, too")
        if subject.values.declared.scope_of(hazard.setting) is Scope.CLIENT:
            match = add_assumption(match, subject, hazard.setting)
        failures = self.harmful_failures(claims) if severity is Severity.LOSS else ()
        return replace(
            match,
            command=f"lab run {hazard.run}" if hazard.run and severity is not Severity.FACT else "",
            event=CONSUMER_AWAY.name if hazard.scaled and hazard in limits_of_absence(claims)[:1] else "",
            harmed_by=tuple(frozenset({failure}) for failure in failures),
        )

    def _hazard_severity(self, hazard: Hazard, claims: Claims) -> Severity:
        """Return the severity of a risky setting. It is only a note if the affected messages go to a dead-letter queue,
        or if the harm needs a further condition."""
        if hazard.is_diverted or hazard.condition:
            return Severity.FACT
        return self.match_severity(hazard, claims) if self.match_severity else self.severity

    def _problem_text(self, subject: Subject, hazard: Hazard) -> str:
        """Return the rule's `problem` with the hazard's setting, its amount, and the verb for what happens to
        messages."""
        if hazard.is_diverted:
            verb = "dead-letters"
        else:
            verb = "gives up" if hazard.kind is HazardKind.DELIVERY_LIMIT else "deletes"
        return self.problem.format(setting=subject.shown(hazard.setting), amount=amount_text(hazard), deletes=verb)
