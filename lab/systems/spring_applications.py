"""Gives a reader the properties of a Spring Boot application, and notes which of its profiles count."""

import re
from collections.abc import Sequence

from lab.settings.formats.entries import Entry, FormatError
from lab.settings.formats.spring import Document, active_documents, active_profiles, documents_in, merged
from lab.settings.formats.text_files import TextFile
from lab.systems.file_reading import Reading


def application_properties(reading: Reading, files: Sequence[TextFile], broker: str) -> dict[str, Entry]:
    """Return the properties of an application with its active profiles, by their names in Spring's uniform spelling."""
    reading.used |= {file.name for file in files}
    try:
        documents = documents_in(files)
        with_broker = [one for one in documents if any(f".{broker.lower()}." in key for key in one.properties)]
        active = active_documents(documents, active_profiles(documents))
        conditions = {document.condition for document in with_broker}
        if len(conditions) == 1 and set(active).isdisjoint(with_broker):  # no other profile can be meant
            active = active_documents(documents, active_profiles(documents, re.findall(r"[\w.-]+", conditions.pop())))
    except FormatError as error:
        reading.refuse(error.where, str(error))
        return {}
    _note_profiles(reading, with_broker, set(active), broker)
    return merged(active)


def _note_profiles(reading: Reading, with_broker: Sequence[Document], active: set[Document], broker: str) -> None:
    """Say which of the profiles that configure the broker count."""
    if with_broker and active.isdisjoint(with_broker):
        reading.refuse(
            with_broker[0].file.name, f"only profiles configure {broker}, and spring.profiles.active names none"
        )
    for document in (document for document in with_broker if document.condition):
        if document in active:
            reading.assumed.append(f"Spring's profile {document.condition} is active.")
        else:
            why = "spring.profiles.active does not name it"
            reading.leave_out(f"the profile {document.condition}", document.file.name, why)
