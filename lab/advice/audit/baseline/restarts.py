"""For `lab audit --baseline`: warns of changed settings that lose messages if a restart deploys them."""

from collections.abc import Iterator
from dataclasses import replace

from lab.advice.audit.baseline.node_values import changed_values
from lab.advice.audit.baseline.rules import UNSAFE_RESTART
from lab.advice.audit.rule_input import match_at_places, match_at_setting
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Finding
from lab.advice.findings.rule import Match
from lab.plan.settings.declared import Setting
from lab.plan.settings.formats.text_files import Place
from lab.plan.settings.restart_hazards import hazards_between


def unsafe_restart_findings(new: Subject, old: Subject) -> Iterator[Finding]:
    """Yield a warning for each setting whose new value loses messages if it is deployed by a restart. `old` and `new`
    are the two configurations."""
    for setting in new.values.declared:
        hazard = setting.restart_hazard
        if hazard is None:
            continue
        match = _locate_change(setting, hazard.value, new, old)
        if match is not None:
            # In a finding, `cost` describes the harm and `change` is the recommended fix.
            with_harm_and_advice = replace(match, cost=hazard.harm, change=hazard.first_step)
            yield UNSAFE_RESTART.finding(with_harm_and_advice)


def _locate_change(setting: Setting, unsafe_value: str, new: Subject, old: Subject) -> Match | None:
    """Return where the `new` configuration changes a setting to its unsafe value; None if it does not.

    Lines in the files of single nodes are preferred. Without any, `hazards_between` looks for the same change in the
    cluster-wide values.
    """
    problem = f"{setting.name}={unsafe_value} is new, and a restart must not deploy it"
    lines_of_single_nodes = list(_places_changed_to(unsafe_value, setting, new, old))
    if lines_of_single_nodes:
        return match_at_places(problem, lines_of_single_nodes, setting.name)
    is_changed_for_cluster = setting.name in hazards_between(before=old.values, after=new.values)
    return match_at_setting(new, problem, setting.name) if is_changed_for_cluster else None


def _places_changed_to(value: str, setting: Setting, new: Subject, old: Subject) -> Iterator[Place]:
    """Yield each place in the nodes' files where the `new` configuration has `value` for a setting and the `old` one
    had another value.

    Nothing is yielded if the `old` configuration has no effective value (`in_force`) for the setting.
    """
    old_assignment = old.values.in_force(setting.name)
    if old_assignment is None:
        return
    # `changed_values` compares the nodes' files in both versions; the assignment tells it which setting to compare.
    for change in changed_values(new, old, values=[old_assignment]):
        if setting.is_same(change.new.text, value) and not setting.is_same(change.old.text, value):
            yield replace(change.place, key=change.key)  # so that the report names the changed key
