"""Finds the changes against a baseline that lose messages if a restart deploys them."""

from collections.abc import Iterator
from dataclasses import replace

from lab.audit.baseline.node_values import changed_values
from lab.audit.baseline.rules import UNSAFE_RESTART
from lab.audit.rule_input import match_at_places, match_at_setting
from lab.events.user_topic import Subject
from lab.findings.finding import Finding
from lab.settings.declared import Setting
from lab.settings.formats.text_files import Place
from lab.settings.restart_hazards import hazards_between


def unsafe_restart_findings(new: Subject, old: Subject) -> Iterator[Finding]:
    """Yield a warning for each setting that changes, from the `old` to the `new` configuration, to a value that loses
    messages if a restart deploys it."""
    for setting in new.values.declared:
        hazard = setting.restart_hazard
        if hazard is None:
            continue
        problem = f"{setting.name}={hazard.value} is new, and a restart must not deploy it"
        if places := list(_places_changed_to(hazard.value, setting, new, old)):
            match = match_at_places(problem, places, setting.name)
        elif setting.name in hazards_between(old.values, new.values):
            match = match_at_setting(new, problem, setting.name)
        else:
            continue
        yield UNSAFE_RESTART.finding(replace(match, cost=hazard.harm, change=hazard.first_step))


def _places_changed_to(value: str, setting: Setting, new: Subject, old: Subject) -> Iterator[Place]:
    """Yield the lines with which the files of nodes have changed a setting to this value."""
    former = old.values.in_force(setting.name)
    if former is None:
        return
    for change in changed_values(new, old, [former]):
        if setting.is_same(change.new.text, value) and not setting.is_same(change.old.text, value):
            yield replace(change.place, key=change.key)
