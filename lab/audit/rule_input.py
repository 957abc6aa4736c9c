"""What the rules of all systems check, and how they point at the user's files."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from checkers.remedy import MODE, Remedy
from checkers.text.formatting import listed
from lab.events.added_defects import with_caveat
from lab.events.user_topic import Subject
from lab.findings.finding import Basis, Location
from lab.findings.forecast import Forecast
from lab.findings.rule import Match
from lab.settings.assignments import Layer, slot_of
from lab.settings.declared import Scope
from lab.settings.deployment import Fact
from lab.settings.formats.text_files import Place, places_text
from lab.systems.config_parsing.inventory import Guess, TopicId


@dataclass(frozen=True, slots=True)
class Case:
    """One topic of a cluster, with what its claims let one expect."""

    subject: Subject
    forecasts: Sequence[Forecast]
    """Of the events that always count. Empty if the lab cannot build the cluster's topology."""
    advise: Callable[[str], Mapping[str, str]]
    """Returns the fewest changes with which the claims promise the event with this name; none if none do."""


def at_setting(subject: Subject, problem: str, setting: str = "", remedy: Mapping[str, str] | None = None) -> Match:
    """Return a match at the line of a setting, or else at the number of nodes.

    A ``remedy`` that needs more replicas or another mode gives no fixes, since its settings alone would not work.
    """
    change = Remedy.from_table(remedy or {})
    fixes = subject.fixes(change.settings)
    where, location = subject.place_of(setting)
    phrases = [*Remedy(topology=change.topology).phrases(), *map(str, fixes)]
    usable_fixes = () if change.needs_other_members else fixes
    verb = "run " if change.needs_other_members and MODE not in change.topology else ""
    advice = with_caveat(verb + listed(phrases), subject.plan, change)
    text = "; ".join(filter(None, (advice, subject.needs_of_clients(change)))) if change else ""
    places, basis = _places_of(subject, setting, location), basis_of(subject, setting)
    match = Match(problem, where, location=location, places=places, basis=basis, change=text, fixes=usable_fixes)
    return replace(match, setting=setting and subject.name_of(setting))


def _places_of(subject: Subject, setting: str, location: Location | None) -> tuple[Place, ...]:
    """Return the line that gives a setting or the nodes, or else the part of a file that lacks the setting."""
    inventory, value = subject.configuration.inventory, subject.values.in_force(setting) if setting else None
    if not setting or (value is not None and value.is_given):
        if location is None or not location.line or (value is not None and value.origin.layer > Layer.FILE):
            return ()
        key = location.key or (slot_of(setting)[1] if setting else "")
        return (Place(inventory.name_of(location.file), location.file, location.line, key),)
    lacking = [(holder.part, holder.spelled) for holder in subject.holders.get(subject.name_of(setting), ())]
    described = inventory.descriptions.get(TopicId(subject.topic))
    if described is not None and subject.values.declared.scope_of(setting) is Scope.TOPIC:
        lacking.append((described.part, slot_of(setting)[1]))
    return tuple(replace(part.file.place(), key=key, default_of="the vendor") for part, key in lacking[:1])


def basis_of(subject: Subject, setting: str) -> Basis:
    """Return what the value of a setting rests on. Without a setting, the files state the shape of the cluster."""
    if not setting or subject.given_value(setting) is not None:
        return Basis.STATED
    scope = subject.values.declared.scope_of(setting)
    if scope is Scope.CLIENT:
        return Basis.ASSUMED_CLIENT if subject.is_assumed(setting) else Basis.LIBRARY_DEFAULT
    if scope is Scope.TOPIC and Guess.TOPIC in subject.configuration.inventory.guesses:
        return Basis.ASSUMED_TOPIC
    return Basis.VENDOR_DEFAULT


def at_places(problem: str, places: Iterable[Place], key: str = "") -> Match:
    """Return a match at these lines of the user's files."""
    first, *others = places
    location = Location(first.path, first.line or None, first.key or key)
    places = tuple(replace(place, key=place.key or key) for place in (first, *others))
    return Match(problem, places_text(map(str, (first, *others))), location=location, places=places)


def at_fact(problem: str, fact: Fact[Any]) -> Match:
    """Return a match at the line that states a fact, or at the resource that leaves it to a default."""
    match = at_places(problem, [fact.place])
    if not fact.default_of:
        return match
    return replace(match, basis=Basis.VENDOR_DEFAULT, places=(replace(fact.place, key="", default_of=fact.default_of),))


def as_assumed(match: Match, subject: Subject, setting: str) -> Match:
    """Return the match with its condition, if it rests on a setting that no file shows."""
    if not setting or not subject.is_assumed(setting):
        return match
    if subject.values.declared.scope_of(setting) is Scope.TOPIC:
        noun, default = subject.configuration.inventory.noun, subject.shown(setting).removeprefix("topic.")
        return replace(match, condition=f"if your {noun}s keep the default {default}")
    return replace(match, condition=f"if {subject.shown(setting)}, which is assumed")
