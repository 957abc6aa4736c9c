"""Audits a topic with the client settings that users' libraries and code imply, and words fixes in their API."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields, replace

import msgspec

from lab.advice.audit.result import JudgedTopic
from lab.advice.audit.rules.settings import NO_ACKNOWLEDGEMENT
from lab.advice.config_parsing.client_values import ClientValue, Evidence
from lab.advice.config_parsing.inventory import Client
from lab.advice.events.user_topic import Subject
from lab.advice.findings.finding import Basis, Counted, Finding, Fix, Location, Severity
from lab.plan.settings.assignments import Assignment, Layer, Origin
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.text_files import places_text


@dataclass(frozen=True)
class LibrarySubject(Subject):
    """A topic whose clients use known libraries. The mappings have the names of settings as keys."""

    library_values: Mapping[str, ClientValue] = field(default_factory=dict)
    remedies: Mapping[str, Fix] = field(default_factory=dict)  # how each library spells the safe value
    unknown: frozenset[str] = frozenset()  # the settings whose values in the code the lab cannot resolve

    def library_value(self, setting: str) -> ClientValue | None:
        """Return the value that a client library or its calling code gives a setting; None if there is none, or if a
        fix that is being tried has replaced it."""
        value = self.library_values.get(self.name_of(setting)) if setting else None
        return value if value is not None and self.values.has(setting, value.text) else None

    def shown(self, setting: str) -> str:
        """Return a setting for a reader: in its library's words if it comes from there, as "a safe value" if the lab
        cannot resolve the value in the code, and else as KEY=VALUE."""
        value = self.library_value(setting)
        if value is None and self.name_of(setting) in self.unknown and self.given_value(setting) is None:
            return f"a safe value of {setting.removeprefix('client.')}"
        return value.meaning if value is not None and value.meaning else super().shown(setting)

    def is_uncertain(self, setting: str) -> bool:
        """Return whether a setting's value is only assumed. That includes a library's default, and a value that a mere
        text search has found in the code."""
        value = self.library_value(setting)
        return super().is_uncertain(setting) if value is None else value.evidence in (Evidence.DEFAULT, Evidence.SIGN)

    def fixes(self, settings: Mapping[str, str]) -> tuple[Fix, ...]:
        """Return these changes with their places, spelled as the clients' libraries take them."""
        return tuple(map(self._spell_for_library, super().fixes(settings)))

    def _spell_for_library(self, fix: Fix) -> Fix:
        """Return a fix with the spelling and the places that the client's library needs; unchanged if it has none."""
        setting = self.name_of(fix.setting)
        remedy = self.remedies.get(setting)
        if remedy is None:
            return fix
        file_places = tuple(self.origins.get(setting, ())) or fix.places
        return replace(fix, typed=remedy.typed, is_in_code=remedy.is_in_code, places=remedy.places or file_places)


def merge_equal_clients(clients: Sequence[Client]) -> list[Client]:
    """Return the clients, with those from source code merged if they differ only in their places, so that each is
    judged once. Clients from files of settings stay apart."""
    groups: dict[object, list[Client]] = {}
    for client in clients:
        values = tuple(replace(value, places=()) for value in client.values)
        key = (client.side, client.library, values) if client.is_in_code else client
        groups.setdefault(key, []).append(client)
    return [group[0] if len(group) == 1 else _merge_places(group) for group in groups.values()]


def _merge_places(clients: Sequence[Client]) -> Client:
    """Return one client for several with equal values; each of its values has the places of all of them."""
    merged_values = []
    for equal_values in zip(*(client.values for client in clients), strict=True):
        places = dict.fromkeys(place for value in equal_values for place in value.places)
        merged_values.append(replace(equal_values[0], places=tuple(places)))
    return replace(clients[0], values=tuple(merged_values))


def attach_libraries(subject: Subject, clients: Sequence[Client]) -> LibrarySubject:
    """Return the topic as a `LibrarySubject`, which words its fixes as the libraries of its ``clients`` spell the
    options. The topic keeps the values of the configuration files; `apply_library_values` adds those of the
    libraries."""
    shape = subject.shape
    libraries = (client.library for client in clients if client.is_in_code and client.library)
    if load_client := next((library.load_client for library in libraries if library.load_client), ""):
        shape = msgspec.structs.replace(shape, load=msgspec.structs.replace(shape.load, client=load_client))
    values = (value for client in clients for value in client.values)
    unresolved = (Evidence.UNKNOWN, Evidence.UNKNOWN_DEFAULT)
    unknown = frozenset(subject.name_of(value.setting) for value in values if value.evidence in unresolved)
    members = {member.name: getattr(subject, member.name) for member in fields(Subject)}
    return replace(LibrarySubject(**members, remedies=_library_fixes(subject, clients), unknown=unknown), shape=shape)


def _library_fixes(subject: Subject, clients: Sequence[Client]) -> dict[str, Fix]:
    """Return, by setting, the fix that sets the safe value as the clients' libraries spell it.

    Each option of a library has a general fix. If a client's actual value has a fix of its own, that one is used
    instead, with the value's lines if the code must change.
    """
    fixes = {}
    for client in clients:
        options = client.library.options_at() if client.library else {}
        for setting, (option, _) in options.items():
            if option.fix and option.side == client.side:
                fixes[subject.name_of(setting)] = Fix(setting, "", (), option.fix, is_in_code=client.is_in_code)
        for value in client.values:
            if not value.fix:
                continue
            is_at_call = value.evidence is Evidence.CALL or value.is_of_own_client
            is_in_code = client.is_in_code or is_at_call or value.setting not in subject.values.declared
            places = tuple(Location(place.path, place.line or None, "") for place in value.places) if is_in_code else ()
            fixes[subject.name_of(value.setting)] = Fix(value.setting, "", places, value.fix, is_in_code=is_in_code)
    return fixes


def apply_library_values(subject: LibrarySubject, clients: Sequence[Client]) -> LibrarySubject:
    """Return the topic with the values from its clients' libraries and code, unless an option or a file overrules
    them."""
    values = [value for client in clients for value in client.values if _takes_effect(value, client, subject)]
    assignments = []
    for value in values:
        key = value.setting.removeprefix("client.")
        origin = Origin(Layer.FILE, value.places[0].name, value.places[0].line)
        assignments.append(Assignment(f"client.{key}", value.text, origin, slot=("client", key)))
    changed = subject.with_values(assignments, without=[value.setting for value in values]).assignments
    by_name = {subject.name_of(value.setting): value for value in values}
    return replace(subject, assignments=changed, library_values=by_name)


def _takes_effect(value: ClientValue, client: Client, subject: Subject) -> bool:
    """Return whether a ``value`` from a client's library or code overrides the value that the topic has for that
    setting so far.

    It never overrides --set. A value from a parsed call or from a file overrides anything else. A library's default, or
    a value that a text search has found, applies only if no line of a file states the setting.
    """
    in_force = subject.values.in_force(value.setting)
    if not value.text or (in_force is not None and in_force.origin.layer is Layer.OPTION):
        return False
    if in_force is None or value.evidence in (Evidence.CALL, Evidence.FILE):
        return True
    if in_force.is_given and in_force.origin.line:
        return False
    return client.is_in_code or not subject.values.has(value.setting, value.text)


def merge_library_result(file_result: JudgedTopic, library_result: JudgedTopic) -> JudgedTopic:
    """Merge two results for one topic: ``file_result`` with only the values of the configuration files, and
    ``library_result`` with those of the client libraries added.

    The predicted losses and the clients' findings come from ``library_result``. Findings about the cluster come from
    the files alone, so that an unsafe client hides none of them, and makes none milder.
    """
    subject = library_result.subject
    assert isinstance(subject, LibrarySubject)

    def still_holds(finding: Finding) -> bool:
        """Return whether a finding from the files is kept. It is if no library gives its setting a value, or if it is
        an error and only a call in the code gives that value."""
        value = subject.library_value(finding.setting)
        return value is None or (finding.is_error and value.evidence is Evidence.CALL)

    kept = [finding for finding in file_result.findings if still_holds(finding)]
    reported = {(finding.kind, finding.setting) for finding in kept if not subject.library_value(finding.setting)}
    client_findings = [finding for finding in library_result.findings if _is_about_client(finding, subject)]
    # A setting that switches acknowledgements off needs no further finding.
    unacknowledged = {finding.setting for finding in client_findings if finding.rule == NO_ACKNOWLEDGEMENT.id}
    added = [
        _point_at_library(finding, subject)
        for finding in client_findings
        if (finding.kind, finding.setting) not in reported
        and (finding.rule == NO_ACKNOWLEDGEMENT.id or finding.setting not in unacknowledged)
    ]
    return replace(library_result, findings=(*kept, *added))


def _point_at_library(finding: Finding, subject: LibrarySubject) -> Finding:
    """Return a client's finding, moved to the lines of code or of the build file from which its value comes.

    It gets no command that reproduces it, since `lab assess` runs the lab's clients and not the user's.
    """
    value = subject.library_value(finding.setting)
    finding = replace(finding, event="", command="")
    if value is None:
        return finding
    first = value.places[0]
    is_default = value.evidence is Evidence.DEFAULT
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


def _is_about_client(finding: Finding, subject: Subject) -> bool:
    """Return whether a finding is about a setting of producers or consumers."""
    return bool(finding.setting) and subject.values.declared.scope_of(finding.setting) is Scope.CLIENT


def keep_client_findings(judged: JudgedTopic) -> JudgedTopic:
    """Return a topic's result without the findings about brokers and without predicted losses, for a repository that
    has no broker files. The findings about the user's clients stay, and so do those about misread lines and about what
    was not judged."""
    findings = [
        replace(finding, event="", command="")
        for finding in judged.findings
        if _is_about_client(finding, judged.subject) and finding.basis is not Basis.ASSUMED_CLIENT
    ]
    omitted = [finding for finding in judged.findings if finding.counted is Counted.AS_UNJUDGED or finding.comes_first]
    return replace(judged, findings=(*findings, *omitted), forecasts=())
