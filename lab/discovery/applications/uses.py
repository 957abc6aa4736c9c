"""Finds the libraries of one application, and the values that their defaults and its code give the lab's settings.

A safe option, such as WaitForAll, replaces the default and is listed as assumed. An option with a value that is no
literal is listed as unknown, and does not get the default. A safe call does not excuse an unsafe one.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.discovery.applications.calls import CallFinder
from lab.discovery.applications.modules import Application
from lab.discovery.applications.own_clients import places_with_default
from lab.discovery.applications.source_files import SourceFile, all_places, first_place
from lab.settings.formats.dependencies import Dependency
from lab.settings.formats.text_files import Place
from lab.systems.config_parsing.client_values import ClientValue, Evidence, LibraryUse
from lab.systems.config_parsing.detection_patterns import Declaration
from lab.systems.config_parsing.libraries import OLDEST, Library, Option, Side, SourceRule, Version, version_by
from lab.systems.config_parsing.mentions import NOTHING


class _Release(NamedTuple):
    """The version of a library in an application; empty if it is unknown."""

    version: Version
    title: str
    is_unread: bool = False  # a build file has it, so that neither Spring Boot nor a framework chooses it


class ApplicationCode:
    """One application, with those of its source files that have a word for one system or for its libraries."""

    def __init__(self, modules: Application, files: Sequence[SourceFile], calls: CallFinder | None) -> None:
        self._modules, self._files, self._calls = modules, files, calls
        self._builds = [build for module in modules for build in module.builds]
        self._using: dict[Library, list[SourceFile]] = {}

    def uses(self, libraries: Sequence[Library], declarations: Sequence[Declaration] = ()) -> Iterator[LibraryUse]:
        """Yield those of a system's libraries that it sends or receives with. A framework stands for its base."""
        own = (library for library in libraries if library.ecosystem is self._modules[0].ecosystem)
        places = {library: place for library in own if (place := self._place_of(library))}
        bases = {library.base for library in places}
        for library, place in places.items():
            if library not in bases and self._fits(library) and (use := self._use_of(library, place)):
                weak = tuple(self._declared_topics(one for one in declarations if one.is_weak))
                topic = next(self._declared_topics(one for one in declarations if not one.is_weak), None)
                yield replace(use, declared_topic=topic, weak_values=use.weak_values + weak)

    def _fits(self, library: Library) -> bool:
        return library.fits is None or library.fits(self._has)

    def _declared_topics(self, declarations: Iterable[Declaration]) -> Iterator[ClientValue]:
        for pattern, setting, value, is_weak in declarations:
            if places := tuple(all_places(pattern, self._files, at_end=is_weak)):
                yield ClientValue(setting, value, Evidence.CALL if is_weak else Evidence.SIGN, places)

    def files_with(self, library: Library) -> list[SourceFile]:
        """Return the source files that use a library or its base."""
        if library not in self._using:
            cues = [cue.encode() for member in library.with_bases for cue in member.cues]
            self._using[library] = [file for file in self._files if any(cue in file.raw for cue in cues)]
        return self._using[library]

    def _declared(self, library: Library) -> Dependency | None:
        dependencies = (one for build in self._builds for one in build.dependencies)
        fitting = [one for one in dependencies if re.fullmatch(library.packages, one.package)]
        return min(fitting, key=lambda one: not one.version, default=None)

    def _locked(self, library: Library) -> Dependency | None:
        """Return the oldest version in the lock files. These do not hold for a list of requirements."""
        declared = self._declared(library)
        if declared and declared.place.name.endswith(".txt"):
            return None
        fitting = (one for one in self._modules[0].locked if re.fullmatch(library.packages, one.package))
        return min(fitting, key=lambda one: one.version, default=None)

    def _place_of(self, library: Library) -> Place | None:
        """Return the line that shows a library: in a build file, or else in the source code."""
        if declared := self._declared(library):
            return declared.place
        places = (first_place(re.escape(cue), self.files_with(library)) for cue in library.cues)
        return next(filter(None, places), None)

    def _has(self, pattern: str) -> bool:
        dependencies = (one for build in self._builds for one in build.dependencies if one.extras)
        is_required = any(re.search(pattern, f"{one.package}[{one.extras}]") for one in dependencies)
        return is_required or first_place(pattern, self._files) is not None

    def _release(self, library: Library) -> _Release:
        managed = (one for build in self._builds for one in build.managed)
        chosen = [
            one
            for one in managed
            if re.fullmatch(library.packages, one.package) or one.package == library.version_property
        ]
        for dependency in filter(None, (self._locked(library), self._declared(library), *chosen)):
            if dependency.version:
                return _Release(dependency.version, f"{library.name} {_text(dependency.version)}")
            if dependency.has_unread_version:
                return _Release((), library.name, is_unread=True)
        boot = next((build.boot for build in self._builds if build.boot and build.boot.version), None)
        if boot is None or not library.by_boot:
            return _Release((), library.name)
        title = f"{library.name} with Spring Boot {_text(boot.version)}"
        return _Release(version_by(library.by_boot, boot.version), title)

    def _use_of(self, library: Library, place: Place) -> LibraryUse | None:
        """Return None if nothing shows that the application sends or receives with a library that it has."""
        files, release = self.files_with(library), self._release(library)
        shown = frozenset(side for side in Side for pattern in library.patterns_of(side) if first_place(pattern, files))
        if not shown and (library.is_general or not self._declared(library)):
            return None
        base = self._release(library.base) if library.base else _Release((), "")
        options = library.options_at(release.version, base.version)
        of_oldest = library.options_at(release.version or OLDEST, OLDEST if base.is_unread else base.version)
        values: dict[Side, dict[str, ClientValue]] = {side: {} for side in Side}
        for setting, (option, default) in options.items():
            value = self._value_of(library, option, default, release.title, place)
            is_default = value is None or value.evidence is Evidence.DEFAULT
            if is_default and option.set_by != NOTHING and default != of_oldest[setting][1]:
                value = ClientValue(setting, "", Evidence.UNKNOWN_DEFAULT, (place,))
            if value:
                values[option.side][setting] = value
        weak = [value for option, _ in options.values() for value in self._weak_signs(option, release.title)]
        for side, of_call in reversed([*self._calls_in(files, library, release.title)]):  # the first counts
            usual_fix = options[of_call.setting][0].fix if of_call.setting in options else ""
            values[side][of_call.setting] = value = replace(of_call, fix=of_call.fix or usual_fix)
            weak += [value] if value.evidence is Evidence.CALL else []
            shown |= {side}
        return LibraryUse(
            library,
            release.title,
            place,
            folders=tuple(module.folder for module in self._modules),
            shown_sides=shown,
            values={side: tuple(its.values()) for side, its in values.items()},
            version=release.version,
            weak_values=tuple(weak),
        )

    def _value_of(
        self, library: Library, option: Option, default: str | None, title: str, place: Place
    ) -> ClientValue | None:
        """Return what the code gives an option, unless that is nothing, or another client keeps the default."""
        sign = next(self._weak_signs(option, title), None) or self._unknown(option) or self._sign_of(option, title)
        if default is None:
            return sign
        makers = places_with_default(library, option, self.files_with(library), self._files)
        if sign and not makers:
            return sign
        value = ClientValue(option.setting, default, Evidence.DEFAULT, (place,), title, option.fix, option.meaning)
        if not makers:
            return value
        of_base = library.with_bases[-1].options_at().get(option.setting)  # a framework's settings do not reach it
        fix = of_base[0].fix if of_base and option.own_clients == of_base[0].own_clients else option.fix
        return replace(value, places=makers, fix=fix, is_of_own_client=True)

    def _weak_signs(self, option: Option, title: str) -> Iterator[ClientValue]:
        """Yield each unsafe value that the code has a sign of, the weakest first."""
        for text in option.weakest:
            patterns = (pattern for pattern, value in option.signs.items() if value == text)
            if places := tuple(place for pattern in patterns for place in all_places(pattern, self._files)):
                meaning = option.meaning if text == option.default else ""
                yield ClientValue(option.setting, text, Evidence.SIGN, places, title, option.fix, meaning)

    def _unknown(self, option: Option) -> ClientValue | None:
        """Return a value without a text if a line sets an option, and has no sign of its value."""
        places = [*all_places(option.set_by, self._files)]
        resolved = {place for pattern in option.signs if places for place in all_places(pattern, self._files)}
        unknown = tuple(place for place in places if place not in resolved)
        return ClientValue(option.setting, "", Evidence.UNKNOWN, unknown) if unknown else None

    def _sign_of(self, option: Option, title: str) -> ClientValue | None:
        """Return the value of the first sign that the code has."""
        for pattern, text in option.signs.items():
            if place := first_place(pattern, self._files):
                return ClientValue(option.setting, text or "", Evidence.SIGN, (place,), title, option.fix)
        return None

    def _calls_in(
        self, files: Sequence[SourceFile], library: Library, title: str
    ) -> Iterator[tuple[Side, ClientValue]]:
        """Yield each value that rules find, with all its places, in the order of the rules."""
        rules = [rule for member in library.with_bases for rule in member.rules]
        places = self._calls.places(rules, files) if self._calls else {}
        places = {rule.name: self._unexcused(rule, places.get(rule.name, []), files) for rule in rules}
        matching = [rule for rule in rules if places[rule.name]]
        for setting, text in dict.fromkeys((rule.setting, rule.value) for rule in matching):
            first, *_ = alike = [rule for rule in matching if (rule.setting, rule.value) == (setting, text)]
            lines = tuple(place for rule in alike for place in places[rule.name])
            evidence = Evidence.DEFAULT if first.shows_default else Evidence.CALL
            meaning = " or ".join(dict.fromkeys(rule.meaning for rule in alike if rule.meaning))
            yield first.side, ClientValue(setting, first.value, evidence, lines, title, first.fix, meaning)

    def _unexcused(self, rule: SourceRule, places: list[Place], files: Sequence[SourceFile]) -> list[Place]:
        """Return the places of a rule that its pattern ``unless`` does not reach."""
        if not places or not first_place(rule.unless, self._files):
            return places
        makers = (file for file in files if first_place(rule.own_client, [file]))
        apart = {file.name for file in makers if not first_place(rule.unless, [file])}
        return [place for place in places if place.name in apart]


def _text(version: Version) -> str:
    """Return a version for readers. One that ends in 99 stands for the last release of its line."""
    return ".".join("x" if number == 99 else str(number) for number in version)
