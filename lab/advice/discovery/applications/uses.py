"""Finds one application's broker libraries, and the client settings that follow from their defaults and from its code.

A safe option, such as WaitForAll, replaces the default and is listed as assumed. An option with a value that is no
literal is listed as unknown, and does not get the default. A safe call does not excuse an unsafe one.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from lab.advice.config_parsing.client_values import ClientValue, Evidence, LibraryUse
from lab.advice.config_parsing.detection_patterns import Declaration
from lab.advice.config_parsing.libraries import OLDEST, Library, Option, Side, SourceRule, Version, version_by
from lab.advice.config_parsing.mentions import NOTHING
from lab.advice.discovery.applications.calls import CallFinder
from lab.advice.discovery.applications.modules import Application
from lab.advice.discovery.applications.own_clients import places_with_default
from lab.advice.discovery.applications.source_files import SourceFile, all_places, first_place
from lab.advice.formats.dependencies import Dependency
from lab.advice.grouping import grouped
from lab.plan.settings.formats.text_files import Place


class _Release(NamedTuple):
    """The version of a library in an application; empty if it is unknown."""

    version: Version
    title: str
    is_unread: bool = False  # a build file has it, so that neither Spring Boot nor a framework chooses it


class ApplicationCode:
    """One application, with those of its source files that have a word for one system or for its libraries."""

    def __init__(self, modules: Application, files: Sequence[SourceFile], calls: CallFinder | None) -> None:
        """Keep an application's modules and files. Without ``calls``, its source code is searched only as text."""
        self._modules = modules
        self._files = files
        self._calls = calls
        self._builds = [build for module in modules for build in module.builds]
        self._files_by_library: dict[Library, list[SourceFile]] = {}

    def uses(self, libraries: Sequence[Library], declarations: Sequence[Declaration] = ()) -> Iterator[LibraryUse]:
        """Yield a `LibraryUse` for each of the client ``libraries`` with which the application sends or receives.

        If it has both a framework and the library below that, only the framework is yielded. ``declarations`` are the
        patterns of code that creates topics.
        """
        candidates = (library for library in libraries if library.ecosystem is self._modules[0].ecosystem)
        places = {library: place for library in candidates if (place := self._find_library_place(library))}
        below_frameworks = {library.base for library in places}
        weak_declarations = [declaration for declaration in declarations if declaration.is_weak]
        safe_declarations = [
            declaration for declaration in declarations if declaration.value and not declaration.is_weak
        ]
        unread_declarations = [declaration for declaration in declarations if not declaration.value]
        for library, place in places.items():
            if library in below_frameworks or not self._is_used_for_system(library):
                continue
            if use := self._build_use(library, place):
                weak_topics = tuple(self._declared_topics(weak_declarations))
                safe_topic = next(self._declared_topics(safe_declarations), None)
                yield replace(
                    use,
                    declared_topic=safe_topic,
                    weak_values=use.weak_values + weak_topics,
                    unread_values=(*use.unread_values, *self._declared_topics(unread_declarations)),
                )

    def _is_used_for_system(self, library: Library) -> bool:
        """Return whether the application uses a library with this broker product. That is in doubt only for a library
        that supports several brokers, such as Celery."""
        return library.fits is None or library.fits(self._has_pattern)

    def _declared_topics(self, declarations: Iterable[Declaration]) -> Iterator[ClientValue]:
        """Yield the topic settings that the source code declares, such as a replication factor, each with its lines.
        ``declarations`` have the patterns to search for."""
        for pattern, setting, value, is_weak in declarations:
            if places := tuple(all_places(pattern, self._files, at_end=is_weak or not value)):
                evidence = Evidence.CALL if is_weak else Evidence.SIGN
                yield ClientValue(setting, value, evidence if value else Evidence.UNKNOWN, places)

    def files_using(self, library: Library) -> list[SourceFile]:
        """Return the source files that use a library or its base."""
        if library not in self._files_by_library:
            cues = [cue.encode() for member in library.with_bases for cue in member.cues]
            self._files_by_library[library] = [file for file in self._files if any(cue in file.raw for cue in cues)]
        return self._files_by_library[library]

    def _declared_dependency(self, library: Library) -> Dependency | None:
        """Return the entry of a build file that names a library, preferably one with a version; None if none does."""
        dependencies = (dependency for build in self._builds for dependency in build.dependencies)
        matching = [dependency for dependency in dependencies if re.fullmatch(library.packages, dependency.package)]
        return min(matching, key=lambda dependency: not dependency.version, default=None)

    def _locked_dependency(self, library: Library) -> Dependency | None:
        """Return the lock files' entry for a library; of several, the oldest version. None if they lack the library, or
        if a requirements.txt declares it, since lock files do not apply to that."""
        declared = self._declared_dependency(library)
        if declared and declared.place.name.endswith(".txt"):
            return None
        matching = (
            dependency for dependency in self._modules[0].locked if re.fullmatch(library.packages, dependency.package)
        )
        return min(matching, key=lambda dependency: dependency.version, default=None)

    def _find_library_place(self, library: Library) -> Place | None:
        """Return the line that shows that the application has a library: in a build file, or else in the source
        code."""
        if declared := self._declared_dependency(library):
            return declared.place
        places = (first_place(re.escape(cue), self.files_using(library)) for cue in library.cues)
        return next(filter(None, places), None)

    def _has_pattern(self, pattern: str) -> bool:
        """Return whether a pattern occurs in the source code, or in a dependency with extras, such as celery[redis]."""
        dependencies = (dependency for build in self._builds for dependency in build.dependencies if dependency.extras)
        is_required = any(
            re.search(pattern, f"{dependency.package}[{dependency.extras}]") for dependency in dependencies
        )
        return is_required or first_place(pattern, self._files) is not None

    def _find_release(self, library: Library) -> _Release:
        """Return the version of a library. The first that tells it counts: a lock file, the build file, the build's
        managed versions, or Spring Boot."""
        managed = (entry for build in self._builds for entry in build.managed)
        managed_versions = [
            entry
            for entry in managed
            if re.fullmatch(library.packages, entry.package) or entry.package == library.version_property
        ]
        for dependency in filter(
            None, (self._locked_dependency(library), self._declared_dependency(library), *managed_versions)
        ):
            if dependency.version:
                return _Release(dependency.version, f"{library.name} {_version_text(dependency.version)}")
            if dependency.has_unread_version:
                return _Release((), library.name, is_unread=True)
        boot = next((build.boot for build in self._builds if build.boot and build.boot.version), None)
        if boot is None or not library.by_boot:
            return _Release((), library.name)
        title = f"{library.name} with Spring Boot {_version_text(boot.version)}"
        return _Release(version_by(library.by_boot, boot.version), title)

    def _build_use(self, library: Library, place: Place) -> LibraryUse | None:
        """Return how the application uses a library, which it has at ``place``: whether it produces or consumes, and
        with which values. None if nothing shows that it does either."""
        files = self.files_using(library)
        release = self._find_release(library)
        sides = frozenset(side for side in Side for pattern in library.patterns_of(side) if first_place(pattern, files))
        if not sides and (library.is_general or not self._declared_dependency(library)):
            return None
        base = self._find_release(library.base) if library.base else _Release((), "")
        options = library.options_at(release.version, base.version)
        values = self._option_values(library, release, base, place)
        weak = [value for option, _ in options.values() for value in self._weak_values(option, release.title)]
        # Reversed, so that the first call replaces later ones for the same setting.
        for side, value in reversed([*self._call_values(files, library, release.title)]):
            usual_fix = options[value.setting][0].fix if value.setting in options else ""
            value = replace(value, fix=value.fix or usual_fix)
            values[side][value.setting] = value
            if value.evidence is Evidence.CALL:
                weak.append(value)
            sides |= {side}
        return LibraryUse(
            library,
            release.title,
            place,
            folders=tuple(module.folder for module in self._modules),
            shown_sides=sides,
            values={side: tuple(by_setting.values()) for side, by_setting in values.items()},
            version=release.version,
            weak_values=tuple(weak),
            unread_values=tuple(self._unread_values([option for option, _ in options.values()], weak)),
        )

    def _unread_values(self, options: Sequence[Option], weak: Sequence[ClientValue]) -> Iterator[ClientValue]:
        """Yield the options that the code sets to unknown values, each with its lines. A line at which a rule has found
        one of the ``weak`` values is read."""
        read = {(value.setting, place) for value in weak for place in value.places}
        for value in filter(None, map(self._unresolved_value, options)):
            if places := tuple(place for place in value.places if (value.setting, place) not in read):
                yield replace(value, places=places)

    def _option_values(
        self, library: Library, release: _Release, base: _Release, place: Place
    ) -> dict[Side, dict[str, ClientValue]]:
        """Return the value that the application has for each option of a library, by side (producer or consumer) and
        setting.

        ``base`` is the release of the underlying library if ``library`` is a framework. A default that depends on an
        unknown version is marked as unknown.
        """
        oldest_options = library.options_at(release.version or OLDEST, OLDEST if base.is_unread else base.version)
        values: dict[Side, dict[str, ClientValue]] = {side: {} for side in Side}
        for setting, (option, default) in library.options_at(release.version, base.version).items():
            value = self._option_value(library, option, default, release.title, place)
            keeps_default = value is None or value.evidence is Evidence.DEFAULT
            if keeps_default and option.set_by != NOTHING and default != oldest_options[setting][1]:
                value = ClientValue(setting, "", Evidence.UNKNOWN_DEFAULT, (place,))
            if value:
                values[option.side][setting] = value
        return values

    def _option_value(
        self, library: Library, option: Option, default: str | None, title: str, place: Place
    ) -> ClientValue | None:
        """Return the application's value for one option of a library: the value that the code sets, or else
        ``default``. The default also counts if the code creates a further client without the option. None if there is
        neither.

        ``title`` names the library with its version, and ``place`` is the line at which the application depends on it.
        """
        set_in_code = (
            next(self._weak_values(option, title), None)
            or self._unresolved_value(option)
            or self._first_known_value(option, title)
        )
        if default is None:
            return set_in_code
        default_clients = places_with_default(library, option, self.files_using(library), self._files)
        value = ClientValue(option.setting, default, Evidence.DEFAULT, (place,), title, option.fix, option.meaning)
        if not default_clients:
            return set_in_code or value
        # A framework's settings do not reach a client of the library below it, so that needs the library's own fix.
        base_option, _ = library.with_bases[-1].options_at().get(option.setting, (option, None))
        fix = base_option.fix if option.own_clients == base_option.own_clients else option.fix
        return replace(value, places=default_clients, fix=fix, is_of_own_client=True)

    def _weak_values(self, option: Option, title: str) -> Iterator[ClientValue]:
        """Yield each unsafe value of an option that a text search finds in the code, the weakest first, with all its
        lines."""
        for text in option.weakest:
            patterns = (pattern for pattern, value in option.signs.items() if value == text)
            if places := tuple(place for pattern in patterns for place in all_places(pattern, self._files)):
                meaning = option.meaning if text == option.default else ""
                yield ClientValue(option.setting, text, Evidence.SIGN, places, title, option.fix, meaning)

    def _unresolved_value(self, option: Option) -> ClientValue | None:
        """Return an unknown value if some line sets an option to something that none of its patterns recognizes; else
        None."""
        unknown = tuple(dict.fromkeys(all_places(option.set_by, self._files, unless=option.signs)))
        return ClientValue(option.setting, "", Evidence.UNKNOWN, unknown) if unknown else None

    def _first_known_value(self, option: Option, title: str) -> ClientValue | None:
        """Return the value of the first of an option's patterns that the code has; None if it has none."""
        for pattern, text in option.signs.items():
            if place := first_place(pattern, self._files):
                return ClientValue(option.setting, text or "", Evidence.SIGN, (place,), title, option.fix)
        return None

    def _call_values(
        self, files: Sequence[SourceFile], library: Library, title: str
    ) -> Iterator[tuple[Side, ClientValue]]:
        """Yield the unsafe values that calls in the parsed ``files`` imply, such as an ignored send result, each with
        its side (producer or consumer). The library's rules find the calls, and give the order. Rules with the same
        setting and value share one result, which has all their lines."""
        rules = [rule for member in library.with_bases for rule in member.rules]
        calls = self._calls.places(rules, files) if self._calls else {}
        places = {rule.name: self._drop_excused_calls(rule, calls.get(rule.name, []), files) for rule in rules}
        matching = [rule for rule in rules if places[rule.name]]
        for equal_rules in grouped(matching, lambda rule: (rule.setting, rule.value)).values():
            first = equal_rules[0]
            lines = tuple(place for rule in equal_rules for place in places[rule.name])
            evidence = Evidence.DEFAULT if first.shows_default else Evidence.CALL
            meaning = " or ".join(dict.fromkeys(rule.meaning for rule in equal_rules if rule.meaning))
            yield first.side, ClientValue(first.setting, first.value, evidence, lines, title, first.fix, meaning)

    def _drop_excused_calls(self, rule: SourceRule, places: list[Place], files: Sequence[SourceFile]) -> list[Place]:
        """Return those ``places`` of an unsafe call that other code does not make safe.

        A match of ``rule.unless`` anywhere in the application makes all calls safe, except those in files that create a
        client of their own and have no such match.
        """
        if not places or not first_place(rule.unless, self._files):
            return places
        client_files = (file for file in files if first_place(rule.own_client, [file]))
        unexcused_files = {file.name for file in client_files if not first_place(rule.unless, [file])}
        return [place for place in places if place.name in unexcused_files]


def _version_text(version: Version) -> str:
    """Return a version as text, such as "3.9.1". The number 99 stands for the last release of a series, so (3, 99)
    gives "3.x"."""
    return ".".join("x" if number == 99 else str(number) for number in version)
