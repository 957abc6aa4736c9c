"""Formats a broker's effective settings, and notes on overridden ones, for screens and reports. Hides secrets."""

from dataclasses import dataclass
from typing import Any, Final

from checkers.text.formatting import joined
from checkers.text.passwords import MASK, masked_tables
from lab.plan.settings.assignments import Assignment, Origin
from lab.plan.settings.resolved import Difference, Resolved

EMPTY: Final = '""'


@dataclass(frozen=True, slots=True)
class ShownSetting:
    """A value in force, as results show it."""

    name: str
    value: str
    origin: Origin
    role: str  # empty if the value is not that of a single role
    is_deciding: bool
    is_assumed: bool = False  # the user's files do not give it, or a start script may change it
    node: str = ""  # empty if the value is not that of a single node

    @property
    def assignment(self) -> str:
        """The name and the value, as --set takes them."""
        return f"{self.name}={self.value or EMPTY}"

    def __str__(self) -> str:
        whose = f" on {self.node}" if self.node else f" on each {self.role}" if self.role else ""
        return f"{self.assignment}{whose} ({self.origin}){', assumed' if self.is_assumed else ''}"

    def to_json(self) -> dict[str, Any]:
        """Return the setting as plain JSON values."""
        return {
            "name": self.name,
            "value": self.value,
            "role": self.role or None,
            "deciding": self.is_deciding,
            "assumed": self.is_assumed,
            "origin": self.origin.layer.name.lower(),
            "source": str(self.origin),
            "file": self.origin.file or None,
            "line": self.origin.line or None,
            **({"node": self.node} if self.node else {}),
        }


def shown_text(settings: Resolved, key: str, text: str) -> str:
    """Return the value of a setting as screens and pages may show it."""
    return MASK if settings.declared[key].secret else str(masked_tables(text, key))


def shown_settings(settings: Resolved) -> tuple[ShownSetting, ...]:
    """Return the `Resolved.listed` values for a result."""
    shown = []
    for value in settings.listed():
        setting = settings.declared[value.key]
        text = shown_text(settings, value.key, value.text)
        is_deciding = setting.deciding and settings.applies(setting.name)
        shown.append(ShownSetting(setting.name, text, value.origin, value.role, is_deciding, node=value.node))
    return tuple(shown)


def shadowed_sentences(settings: Resolved) -> list[str]:
    """Return a sentence for each of the user's values that has no effect, with the value that counts."""
    sentences = []
    for ignored, in_force in settings.shadowed():
        role = settings.deciding_role(in_force.key)
        whose = f"the {role}s' " if role and role != ignored.role and (ignored.role or in_force.role) else ""
        sentence = f"{_described(settings, ignored)} has no effect: {whose}{_described(settings, in_force)} counts."
        is_other_setting = settings.declared.name_of(ignored.key) != settings.declared.name_of(in_force.key)
        note = settings.declared[in_force.key].note if whose or is_other_setting else ""
        sentences.append(f"{sentence} {note}".rstrip())
    return list(dict.fromkeys(sentences))


def deviation_sentences(settings: Resolved) -> list[str]:
    """Return a sentence for each reason why the lab does not use the vendor's defaults."""
    by_reason: dict[str, list[str]] = {}
    for name, value in settings.deviations().items():
        if (deviation := settings.declared[name].lab) is not None:
            text = shown_text(settings, name, value.text) or EMPTY
            by_reason.setdefault(deviation.reason, []).append(f"{name}={text}")
    return [f"The lab sets {joined(values, len(values))} {why}." for why, values in by_reason.items()]


def shortened_timers(settings: Resolved) -> list[str]:
    """Return each timer that the lab has set in place of the vendor's default, with both values."""
    return [
        f"{name}={value.text} (default {default.text})"
        for name, value in settings.deviations().items()
        if (deviation := settings.declared[name].lab) and deviation.is_timer and (default := settings.default(name))
    ]


def difference_sentence(settings: Resolved, node: str, difference: Difference) -> str:
    """Return the sentence for a setting that a node does not confirm."""
    key, reported, expected = difference
    if reported is None:
        return f"{node} has no setting {key}"
    running = f"{node} runs with {key}={shown_text(settings, key, reported)}"
    if expected is None:
        return f"{running}, which the lab takes for unset"
    origin = "" if expected.is_given else f" ({expected.origin})"
    return f"{running}, not {shown_text(settings, key, expected.text)}{origin}"


def _described(settings: Resolved, assignment: Assignment) -> str:
    return f"{assignment.key}={shown_text(settings, assignment.key, assignment.text)} ({assignment.origin})"
