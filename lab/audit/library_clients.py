"""Judges a topic with the values that users' libraries and source code give their clients, in those libraries' words.

Unless a file of settings states it, such a value gives a warning: the code may overrule a default, and a call may
concern another topic.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace

import msgspec

from lab.audit.result import Judged
from lab.audit.rules.settings import NO_ACKNOWLEDGEMENT
from lab.events.user_topic import Subject
from lab.findings.finding import Basis, Counted, Finding, Fix, Location, Severity
from lab.settings.assignments import Assignment, Layer, Origin
from lab.settings.declared import Scope
from lab.settings.formats.text_files import places_text
from lab.systems.config_parsing.client_values import ClientValue, Evidence
from lab.systems.config_parsing.inventory import Client


@dataclass(frozen=True)
class LibrarySubject(Subject):
    """A subject whose clients use known libraries. The tables are by the names of the settings."""

    laid_over: Mapping[str, ClientValue] = field(default_factory=dict)
    remedies: Mapping[str, Fix] = field(default_factory=dict)  # how each library spells the safe value
    unknown: frozenset[str] = frozenset()  # the settings whose values in the code the lab cannot resolve

    def value_of_library(self, setting: str) -> ClientValue | None:
        """Return what a library or its code gives a setting, unless advice has replaced that."""
        value = self.laid_over.get(self.name_of(setting)) if setting else None
        return value if value is not None and self.values.has(setting, value.text) else None

    def shown(self, setting: str) -> str:
        value = self.value_of_library(setting)
        if value is None and self.name_of(setting) in self.unknown and self.given_value(setting) is None:
            return f"a safe value of {setting.removeprefix('client.')}"
        return value.meaning if value is not None and value.meaning else super().shown(setting)

    def is_uncertain(self, setting: str) -> bool:
        value = self.value_of_library(setting)
        return super().is_uncertain(setting) if value is None else value.evidence in (Evidence.DEFAULT, Evidence.SIGN)

    def fixes(self, settings: Mapping[str, str]) -> tuple[Fix, ...]:
        return tuple(map(self._in_words_of_library, super().fixes(settings)))

    def _in_words_of_library(self, fix: Fix) -> Fix:
        if (own := self.remedies.get(self.name_of(fix.setting))) is None:
            return fix
        in_files = tuple(self.origins.get(self.name_of(fix.setting), ())) or fix.places
        return replace(fix, typed=own.typed, is_in_code=own.is_in_code, places=own.places or in_files)


def with_equal_ones_joined(clients: Sequence[Client]) -> list[Client]:
    """Return the clients with one for those in code that differ only in their places, and that has all of these."""
    alike: dict[object, list[Client]] = {}
    for client in clients:
        values = tuple(replace(value, places=()) for value in client.values)
        alike.setdefault((client.side, client.library, values) if client.is_in_code else client, []).append(client)
    return [equal[0] if len(equal) == 1 else _with_all_places(equal) for equal in alike.values()]


def _with_all_places(equal: Sequence[Client]) -> Client:
    values = (
        replace(same[0], places=tuple(dict.fromkeys(place for value in same for place in value.places)))
        for same in zip(*(client.values for client in equal), strict=True)
    )
    return replace(equal[0], values=tuple(values))


def with_libraries(subject: Subject, clients: Sequence[Client]) -> LibrarySubject:
    """Return a subject that words its fixes as its clients' libraries do, and still has only the files' values."""
    remedies = {}
    for client in clients:
        options = client.library.options_at() if client.library else {}
        for setting, (option, _) in options.items():
            if option.fix and option.side == client.side:
                remedies[subject.name_of(setting)] = Fix(setting, "", (), option.fix, is_in_code=client.is_in_code)
        for value in (value for value in client.values if value.fix):
            is_at_call = value.evidence is Evidence.CALL or value.is_of_own_client
            is_in_code = client.is_in_code or is_at_call or value.setting not in subject.values.declared
            places = tuple(Location(place.path, place.line or None, "") for place in value.places) if is_in_code else ()
            remedies[subject.name_of(value.setting)] = Fix(value.setting, "", places, value.fix, is_in_code=is_in_code)
    shape = subject.shape
    libraries = (client.library for client in clients if client.is_in_code and client.library)
    if load_client := next((library.load_client for library in libraries if library.load_client), ""):
        shape = msgspec.structs.replace(shape, load=msgspec.structs.replace(shape.load, client=load_client))
    members = {member.name: getattr(subject, member.name) for member in fields(Subject)}
    values = (value for client in clients for value in client.values)
    unresolved = (Evidence.UNKNOWN, Evidence.UNKNOWN_DEFAULT)
    unknown = frozenset(subject.name_of(value.setting) for value in values if value.evidence in unresolved)
    return replace(LibrarySubject(**members, remedies=remedies, unknown=unknown), shape=shape)


def with_library_values(subject: LibrarySubject, clients: Sequence[Client]) -> LibrarySubject:
    """Return the subject with the values of its clients that neither an option nor a file overrules."""
    values = [value for client in clients for value in client.values if _counts(value, client, subject)]
    assignments = []
    for value in values:
        key, first = value.setting.removeprefix("client."), value.places[0]
        origin = Origin(Layer.FILE, first.name, first.line)
        assignments.append(Assignment(f"client.{key}", value.text, origin, slot=("client", key)))
    changed = subject.with_values(assignments, without=[value.setting for value in values]).assignments
    return replace(subject, assignments=changed, laid_over={subject.name_of(value.setting): value for value in values})


def _counts(value: ClientValue, client: Client, subject: Subject) -> bool:
    in_force = subject.values.in_force(value.setting)
    if not value.text or (in_force is not None and in_force.origin.layer is Layer.OPTION):
        return False
    if in_force is None or value.evidence in (Evidence.CALL, Evidence.FILE):
        return True
    if in_force.is_given and in_force.origin.line:
        return False
    return client.is_in_code or not subject.values.has(value.setting, value.text)


def joined(of_files: Judged, of_libraries: Judged) -> Judged:
    """Return the forecast with the libraries' values, and the findings of both. Those about the cluster come from the
    files alone, so that a weak client hides none of them, and none is milder because of it."""
    subject = of_libraries.subject
    assert isinstance(subject, LibrarySubject)

    def stays(finding: Finding) -> bool:
        value = subject.value_of_library(finding.setting)
        return value is None or (finding.is_error and value.evidence is Evidence.CALL)

    kept = [finding for finding in of_files.findings if stays(finding)]
    known = {(finding.kind, finding.setting) for finding in kept if not subject.value_of_library(finding.setting)}
    of_clients = [finding for finding in of_libraries.findings if _is_of_client(finding, subject)]
    unacknowledged = {finding.setting for finding in of_clients if finding.rule == NO_ACKNOWLEDGEMENT.id}
    added = [
        _of_library(finding, subject)
        for finding in of_clients
        if (finding.kind, finding.setting) not in known
        and (finding.rule == NO_ACKNOWLEDGEMENT.id or finding.setting not in unacknowledged)
    ]
    return replace(of_libraries, findings=(*kept, *added))


def _of_library(finding: Finding, subject: LibrarySubject) -> Finding:
    """Return a finding at the lines that it rests on, and without an event, since an assessment runs other clients."""
    value = subject.value_of_library(finding.setting)
    is_in_file = value is not None and value.evidence is Evidence.FILE
    finding = replace(finding, is_error=finding.is_error and is_in_file, event="", command="")
    if value is None:
        return finding
    first, is_default = value.places[0], value.evidence is Evidence.DEFAULT
    condition = f"as is the default of {value.library}" if is_default and value.library else ""
    return replace(
        finding,
        place=places_text(map(str, value.places)),
        places=value.places,
        location=Location(first.path, first.line or None, first.key),
        basis=Basis.LIBRARY_DEFAULT if is_default else Basis.STATED,
        condition=condition,
        change=value.fix if value.fix and finding.severity is Severity.FACT else finding.change,
    )


def _is_of_client(finding: Finding, subject: Subject) -> bool:
    """Return whether a finding stands at a setting of the clients."""
    return bool(finding.setting) and subject.values.declared.scope_of(finding.setting) is Scope.CLIENT


def of_clients_alone(judged: Judged) -> Judged:
    """Return what holds for the clients of a cluster that is only assumed: their own findings, and no forecast."""
    findings = [
        replace(finding, event="", command="")
        for finding in judged.findings
        if _is_of_client(finding, judged.subject) and finding.basis is not Basis.ASSUMED_CLIENT
    ]
    omitted = [finding for finding in judged.findings if finding.counted is Counted.AS_OMISSION]
    return replace(judged, findings=(*findings, *omitted), forecasts=())
