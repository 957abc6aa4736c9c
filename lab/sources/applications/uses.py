"""Finds the libraries of one application, and the values that their defaults and its code give the lab's settings."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.settings.formats.dependencies import Dependency
from lab.settings.formats.text_files import Place
from lab.sources.applications.calls import CallFinder
from lab.sources.applications.modules import Application
from lab.sources.applications.source_files import SourceFile, first_place
from lab.systems.reading.client_values import ClientValue, Evidence, LibraryUse
from lab.systems.reading.libraries import Library, Option, Side, Version, version_by
from lab.systems.reading.signs import Declaration


class _Release(NamedTuple):
    """The version of a library in an application; empty if it is unknown."""

    version: Version
    title: str
    place: Place | None  # of the line that decides it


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
            if library not in bases and library.fits(self._has) and (use := self._use_of(library, place)):
                yield replace(use, declared_topic=self._declared_topic(declarations))

    def _declared_topic(self, declarations: Sequence[Declaration]) -> ClientValue | None:
        for pattern, setting, value in declarations:
            if place := first_place(pattern, self._files):
                return ClientValue(setting, value, Evidence.SIGN, (place,))
        return None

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
        for dependency in (self._declared(library), *chosen):
            if dependency is not None and dependency.version:
                return _Release(dependency.version, f"{library.name} {_text(dependency.version)}", dependency.place)
        boot = next((build.boot for build in self._builds if build.boot and build.boot.version), None)
        if boot is None or not library.by_boot:
            return _Release((), library.name, None)
        title = f"{library.name} with Spring Boot {_text(boot.version)}"
        return _Release(version_by(library.by_boot, boot.version), title, boot.place)

    def _use_of(self, library: Library, place: Place) -> LibraryUse | None:
        """Return None if nothing shows that the application sends or receives with a library that it has."""
        files, release = self.files_with(library), self._release(library)
        patterns = [(Side.PRODUCER, member.produces) for member in library.with_bases]
        patterns += [(Side.CONSUMER, member.consumes) for member in library.with_bases]
        shown = frozenset(side for side, pattern in patterns if first_place(pattern, files))
        if not shown and (library.is_general or not self._declared(library)):
            return None
        base_version = self._release(library.base).version if library.base else ()
        options = library.options_at(release.version, base_version)
        values: dict[Side, dict[str, ClientValue]] = {side: {} for side in Side}
        for setting, (option, default) in options.items():
            if value := self._value_of(option, default, release.title, place):
                values[option.side][setting] = value
        for side, of_call in self._calls_in(files, library, release.title):
            usual_fix = options[of_call.setting][0].fix if of_call.setting in options else ""
            values[side][of_call.setting] = replace(of_call, fix=of_call.fix or usual_fix)
            shown |= {side}
        folders = tuple(module.folder for module in self._modules)
        by_side = {side: tuple(its.values()) for side, its in values.items()}
        return LibraryUse(library, release.title, place, folders, shown, by_side)

    def _value_of(self, option: Option, default: str | None, title: str, place: Place) -> ClientValue | None:
        """Return the value of the first sign that the code has, or else the default."""
        for pattern, text in option.signs.items():
            if sign := first_place(pattern, self._files):
                return ClientValue(option.setting, text or "", Evidence.SIGN, (sign,), title, option.fix)
        if default is None:
            return None
        return ClientValue(option.setting, default, Evidence.DEFAULT, (place,), title, option.fix, option.meaning)

    def _calls_in(
        self, files: Sequence[SourceFile], library: Library, title: str
    ) -> Iterator[tuple[Side, ClientValue]]:
        """Yield one value for each setting that rules find. Where they find several values, the first rule counts."""
        rules = [rule for member in library.with_bases for rule in member.rules]
        places = self._calls.places(rules, files) if self._calls else {}
        matching = [rule for rule in rules if places.get(rule.name) and not first_place(rule.unless, self._files)]
        for setting in dict.fromkeys(rule.setting for rule in matching):
            first, *_ = of_setting = [rule for rule in matching if rule.setting == setting]
            alike = [rule for rule in of_setting if rule.value == first.value]
            lines = tuple(place for rule in alike for place in places[rule.name])
            evidence = Evidence.DEFAULT if first.shows_default else Evidence.CALL
            meaning = " or ".join(dict.fromkeys(rule.meaning for rule in alike if rule.meaning))
            yield first.side, ClientValue(setting, first.value, evidence, lines, title, first.fix, meaning)


def _text(version: Version) -> str:
    """Return a version for readers. One that ends in 99 stands for the last release of its line."""
    return ".".join("x" if number == 99 else str(number) for number in version)
