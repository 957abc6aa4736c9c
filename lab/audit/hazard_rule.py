"""The rules that report a kind of hazard, which each system names in the `Outlook` of its claims."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace

from checkers.claims import Claims
from checkers.loss_bounds import Hazard, HazardKind
from lab.audit.rule_input import Case, as_assumed, at_setting
from lab.events.consumer_absence import CONSUMER_AWAY
from lab.findings.finding import Counted, Severity
from lab.findings.forecast import Failure
from lab.findings.hazards import amount_text, limits_of_absence
from lab.findings.rule import Match, Rule
from lab.settings.declared import Scope


@dataclass(frozen=True, kw_only=True)
class HazardRule(Rule[Case]):
    """A rule whose id is a `HazardKind`, and that matches each hazard of that kind."""

    problem: str  # may have {setting}, {amount} and {deletes}
    severity_of: Callable[[Hazard, Claims], Severity] | None = None  # if a match may be milder than the rule
    harmful: Callable[[Claims], Iterable[Failure]] = lambda _: ()  # each of these failures alone loses messages
    counted: Counted = Counted.BY_MEASURE

    def __post_init__(self) -> None:
        object.__setattr__(self, "check", self.matches)

    def matches(self, case: Case) -> Iterator[Match]:
        """Yield a match for each hazard. One with a dead-letter queue or with a condition is only a note."""
        subject, claims, kind = case.subject, case.subject.claims, HazardKind(self.id)
        for hazard in (hazard for hazard in claims.outlook.hazards if hazard.kind is kind):
            deletes = "gives up" if kind is HazardKind.DELIVERY_LIMIT else "deletes"
            words = {"setting": subject.shown(hazard.setting), "amount": amount_text(hazard)}
            text = self.problem.format(**words, deletes="dead-letters" if hazard.is_diverted else deletes)
            severity = self.severity_of(hazard, claims) if self.severity_of else self.severity
            severity = Severity.FACT if hazard.is_diverted or hazard.condition else severity
            remedy = {} if severity is Severity.FACT else hazard.remedy.settings
            match = replace(
                at_setting(subject, text, hazard.setting, remedy),
                severity=severity,
                amount=words["amount"],
                condition=hazard.condition,
            )
            if hazard.is_diverted:
                yield replace(match, change="consume the dead-letter queue, too")
                continue
            if subject.values.declared.scope_of(hazard.setting) is Scope.CLIENT:
                match = as_assumed(match, subject, hazard.setting)
            failures = self.harmful(claims) if severity is Severity.LOSS else ()
            yield replace(
                match,
                command=f"lab run {hazard.run}" if hazard.run and severity is not Severity.FACT else "",
                event=CONSUMER_AWAY.name if hazard.scaled and hazard in limits_of_absence(claims)[:1] else "",
                harmed_by=tuple(frozenset({failure}) for failure in failures),
            )
