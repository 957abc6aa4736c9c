"""Collects all rules of `lab audit` in one list, for the audit itself, for SARIF and for the manual."""

from collections.abc import Mapping, Sequence
from typing import Any

from lab.advice.advisors import advisor_named, readers
from lab.advice.audit import unjudged_rules, version_rules
from lab.advice.audit.baseline import rules as baseline_rules
from lab.advice.audit.forecast_losses import forecast_loss
from lab.advice.audit.judging import common_rules
from lab.advice.findings.rule import Rule


def catalogue() -> Mapping[str, Sequence[Rule[Any]]]:
    """Return all rules of the audit, grouped by the headings under which the reference documentation lists them."""
    system_rules = {reader.signs.title: advisor_named(system).audit_rules() for system, reader in readers().items()}
    return {
        "All brokers": (*common_rules(), forecast_loss, *version_rules.RULES),
        **{title: rules for title, rules in system_rules.items() if rules},
        "What was not judged": unjudged_rules.RULES,
        "With `--baseline`": baseline_rules.RULES,
    }


def rules_by_id() -> dict[str, Rule[Any]]:
    """Return every rule by its id."""
    return {rule.id: rule for rules in catalogue().values() for rule in rules}
