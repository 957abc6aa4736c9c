"""The input of an audit rule (one topic with its cluster's settings), and helpers that point a match at a line."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from checkers.declarations.remedy import MODE, Remedy
from checkers.text.formatting import listed
from lab.advice.config_parsing.inventory import Guess, TopicId
from lab.advice.events.added_defects import with_caveat
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Basis, Fix, Location
from lab.advice.findings.forecast import Forecast
from lab.advice.findings.rule import Match
from lab.plan.settings.assignments import Layer, slot_of
from lab.plan.settings.declared import Scope
from lab.plan.settings.deployment import Fact
from lab.plan.settings.formats.text_files import Place, places_text
from lab.plan.settings.restart_hazards import restart_warning


@dataclass(frozen=True, slots=True)
class RuleInput:
    """What a rule checks: one topic with the settings of its cluster, and the forecasts for it."""

    subject: Subject
    forecasts: Sequence[Forecast]
    """Of the events that always count. Empty if the lab cannot build the cluster's topology."""
    advise: Callable[[str], Mapping[str, str]]
    """Returns the fewest changes with which the claims promise the event with this name; none if none do."""


def match_at_setting(
    subject: Subject, problem: str, setting: str = "", remedy: Mapping[str, str] | None = None
) -> Match:
    """Return a rule's match that points at the line of a setting, or without one at the number of nodes.

    ``remedy`` has the changes that cure the problem, which become the advice. If it needs more replicas or another
    mode, the match gets no `fixes`, since the settings alone would not work.
    """
    change = Remedy.from_table(remedy or {})
    fixes = subject.fixes(change.settings)
    where, location = subject.place_of(setting)
    return Match(
        problem,
        where,
        setting=setting and subject.name_of(setting),
        location=location,
        places=_setting_places(subject, setting, location),
        basis=setting_basis(subject, setting),
        change=_advice_text(subject, change, fixes) if change else "",
        fixes=() if change.needs_other_members else fixes,
    )


def _advice_text(subject: Subject, change: Remedy, fixes: Sequence[Fix]) -> str:
    """Return the advice for a ``change`` as one clause: the changed topology, the changed settings (``fixes``), a
    caveat about known defects that the change brings, what clients need for it, and the harm of a restart."""
    phrases = [*Remedy(topology=change.topology).phrases(), *map(str, fixes)]
    verb = "run " if change.needs_other_members and MODE not in change.topology else ""
    advice = with_caveat(verb + listed(phrases), subject.plan, change)
    warning = restart_warning(subject.values, change.settings)
    return "; ".join(filter(None, (advice, subject.needs_of_clients(change), warning)))


def _setting_places(subject: Subject, setting: str, location: Location | None) -> tuple[Place, ...]:
    """Return the place that the output quotes for a setting, as a tuple of one: the line at ``location`` that gives the
    setting, or else the file that lacks it. The tuple is empty if a command-line option gives the value.

    An empty ``setting`` means the number of nodes.
    """
    inventory = subject.configuration.inventory
    value = subject.values.in_force(setting) if setting else None
    if setting and (value is None or not value.is_given):
        return _place_lacking_setting(subject, setting)
    if location is None or not location.line or (value is not None and value.origin.layer > Layer.FILE):
        return ()
    key = location.key or (slot_of(setting)[1] if setting else "")
    return (Place(inventory.name_of(location.file), location.file, location.line, key),)


def _place_lacking_setting(subject: Subject, setting: str) -> tuple[Place, ...]:
    """Return the first file in which a setting that has its default would belong; empty if none is known."""
    candidates = [(holder.part, holder.spelled) for holder in subject.holders.get(subject.name_of(setting), ())]
    description = subject.configuration.inventory.descriptions.get(TopicId(subject.topic))
    if description is not None and subject.values.declared.scope_of(setting) is Scope.TOPIC:
        candidates.append((description.part, slot_of(setting)[1]))
    return tuple(replace(part.file.place(), key=key, default_of="the vendor") for part, key in candidates[:1])


def setting_basis(subject: Subject, setting: str) -> Basis:
    """Return where the value of a setting comes from: the user, a default of the vendor or a library, or an assumption.
    An empty ``setting`` means the shape of the cluster, which the files state."""
    if not setting or subject.given_value(setting) is not None:
        return Basis.STATED
    scope = subject.values.declared.scope_of(setting)
    if scope is Scope.CLIENT:
        return Basis.ASSUMED_CLIENT if subject.is_assumed(setting) else Basis.LIBRARY_DEFAULT
    if scope is Scope.TOPIC and Guess.TOPIC in subject.configuration.inventory.guesses:
        return Basis.ASSUMED_TOPIC
    return Basis.VENDOR_DEFAULT


def match_at_places(problem: str, places: Iterable[Place], key: str = "") -> Match:
    """Return a rule's match that points at these lines of the user's files. ``key`` is the setting to mark in places
    that name none."""
    first, *others = places
    location = Location(first.path, first.line or None, first.key or key)
    places = tuple(replace(place, key=place.key or key) for place in (first, *others))
    return Match(problem, places_text(map(str, (first, *others))), location=location, places=places)


def match_at_fact(problem: str, fact: Fact[Any]) -> Match:
    """Return a rule's match that points at where a ``fact`` of the deployment, such as its kind of storage, comes from:
    the line that states it, or the resource that leaves it to a default."""
    match = match_at_places(problem, [fact.place])
    if not fact.default_of:
        return match
    return replace(match, basis=Basis.VENDOR_DEFAULT, places=(replace(fact.place, key="", default_of=fact.default_of),))


def add_assumption(match: Match, subject: Subject, setting: str) -> Match:
    """Return the match with a condition such as "if acks=1, which is assumed", if no file shows its ``setting``.
    Otherwise return it unchanged."""
    if not setting or not subject.is_assumed(setting):
        return match
    if subject.values.declared.scope_of(setting) is Scope.TOPIC:
        noun = subject.configuration.inventory.noun
        default = subject.shown(setting).removeprefix("topic.")
        return replace(match, condition=f"if your {noun}s keep the default {default}")
    return replace(match, condition=f"if {subject.shown(setting)}, which is assumed")


def with_sentence(advice: str, sentence: str) -> str:
    """Return a clause of advice, followed by a sentence if there is one. Like all advice, it has no final full stop."""
    return f"{advice}. {sentence.rstrip('.')}" if sentence else advice
