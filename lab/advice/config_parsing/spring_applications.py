"""Collects the properties of each Spring Boot application in a user's files, and notes which of its profiles apply."""

import re
from collections.abc import Collection, Iterable, Sequence
from typing import Final

from lab.advice.config_parsing.detection_patterns import DetectionPatterns
from lab.advice.config_parsing.file_reading import Reading
from lab.advice.config_parsing.spring_variables import with_variables
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats.spring import Document, active_documents, active_profiles, documents_in, filled_value, merged
from lab.advice.grouping import grouped
from lab.plan.settings.formats.entries import Entry, FormatError
from lab.plan.settings.formats.text_files import TextFile

_DEVELOPMENT: Final = re.compile(r"dev|devel|develop|development|local|tests?|testing|junit|e2e|ci|demo|sandbox")
_DEPLOYED: Final = re.compile(r"prod|production|prd|live|staging|stage")
_ACTIVATE: Final = "to judge it, name it in spring.profiles.active"


def applications_in(
    reading: Reading, files: Sequence[TextFile], signs: DetectionPatterns, variables: Collection[str]
) -> list[dict[str, Entry]]:
    """Return the properties of each application that names a system, which is a folder of these files. They are
    overruled by the variables of containers for the keys in ``variables``."""
    folders = grouped(files, lambda file: file.path.parent)
    has_binder = any(not use.library.cues for use in reading.inventory.libraries)  # its bindings need not name it
    applications = []
    for own in folders.values():
        text = "".join(file.text.lower() for file in own)
        if any(word in text for word in signs.words) or (has_binder and "bindings" in text):
            applications.append(_application_properties(reading, own, signs))
    return with_variables(reading, [*filter(None, applications)], variables)


def note_read_lines(reading: Reading, entries: Iterable[Entry], word: str) -> None:
    """Note that the blocks which begin with a word are read in the files of these entries, so that no mention names
    them."""
    for file in {entry.file for entry in entries}:
        numbers = (number for number, line in enumerate(file.lines, 1) if word in line.lower())
        reading.inventory.read_lines.update((file.name, number) for number in numbers)


def _application_properties(reading: Reading, files: Sequence[TextFile], signs: DetectionPatterns) -> dict[str, Entry]:
    """Return the properties of an application with its active profiles, by their names in Spring's uniform spelling."""
    reading.used |= {file.name for file in files}
    try:
        documents = documents_in(files)
        with_broker = [document for document in documents if _broker_properties(document, signs)]
        active = active_documents(documents, active_profiles(documents))
        conditions = {document.condition for document in with_broker}
        if len(conditions) == 1 and set(active).isdisjoint(with_broker):  # no other profile can be meant
            active = active_documents(documents, active_profiles(documents, re.findall(r"[\w.-]+", conditions.pop())))
    except FormatError as error:
        reading.cannot_judge(_unreadable(files, error))
        return {}
    if with_broker and set(active).isdisjoint(with_broker):
        what = f"only profiles configure {signs.title}, and spring.profiles.active names none"
        digest = digest_of(*sorted(_digest(document, signs) for document in with_broker))
        place = with_broker[0].file.place()
        step = "name the deployed one there"
        reading.cannot_judge(UnjudgedItem(UnjudgedKind.FILE, place, what, Relevance.DECIDING, step, digest=digest))
    for document in (document for document in with_broker if document.condition):
        if document in active:
            reading.rely_on(f"Spring's profile {document.condition} is active.")
        else:
            _note_inactive(reading, document, signs)
    return merged(active)


def _broker_properties(document: Document, signs: DetectionPatterns) -> dict[str, Entry]:
    marks = (f".{signs.title.lower()}.", *(f".stream.{word}." for word in signs.words))
    return {key: entry for key, entry in document.properties.items() if any(mark in f".{key}" for mark in marks)}


def _digest(document: Document, signs: DetectionPatterns) -> str:
    """Return a checksum of what a profile says about the broker, however its file is written."""
    properties = _broker_properties(document, signs)
    values = (f"{key}={filled_value(entry, document.properties)}" for key, entry in properties.items())
    return digest_of(document.condition, *sorted(values))


def _unreadable(files: Sequence[TextFile], error: FormatError) -> UnjudgedItem:
    name, _, line = error.where.rpartition(":")
    file = next((file for file in files if file.name in (name, error.where)), files[0])
    place = file.place(int(line) if line.isdecimal() else 0)
    digest = digest_of(*sorted(digest_of(file.text) for file in files))
    return UnjudgedItem(UnjudgedKind.FILE, place, str(error), Relevance.DECIDING, "correct the file", digest=digest)


def _note_inactive(reading: Reading, document: Document, signs: DetectionPatterns) -> None:
    """Name a profile that the files do not activate, since the deployment may."""
    why = "spring.profiles.active does not name it"
    reading.leave_out(f"the profile {document.condition}", document.file.name, why)
    properties = _broker_properties(document, signs)
    deciding = [entry for key, entry in properties.items() if re.search(rf"\.(?:{signs.client_keys})$", key)]
    relevance = Relevance.DECIDING if deciding else Relevance.MINOR
    if _is_for_development(document.condition):
        relevance = Relevance.DEVELOPMENT
    first = next(iter(deciding or properties.values()))
    does = "sets a client option that affects safety" if deciding else f"configures {signs.title}"
    what = f"Spring's profile {document.condition} {does}, and is not active in the files"
    place = first.file.place(first.line)
    reading.inventory.unjudged_items.append(
        UnjudgedItem(UnjudgedKind.FILE, place, what, relevance, _ACTIVATE, digest=_digest(document, signs))
    )


def _is_for_development(condition: str) -> bool:
    """Return whether each alternative of an expression of profiles needs one for tests or development."""
    alternatives = [re.findall(r"[^\W_]+", names) for names in re.split("[,|]", condition.lower())]
    return "!" not in condition and all(
        any(map(_DEVELOPMENT.fullmatch, words)) and not any(map(_DEPLOYED.fullmatch, words)) for words in alternatives
    )
