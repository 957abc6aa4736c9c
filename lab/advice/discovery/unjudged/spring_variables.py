"""Finds the variables with which a deployment changes what the files of a Spring application say about clients."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Final

from lab.advice.config_parsing.detection_patterns import DetectionPatterns
from lab.advice.discovery.layout import is_document
from lab.advice.findings.unjudged_item import Relevance, UnjudgedItem, UnjudgedKind, digest_of
from lab.advice.formats import spring
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.text_files import Place, TextFile

_ACTIVE: Final = "spring.profiles.active"
_ASSIGNMENT: Final = (
    r"""(?im)(?:(?<![\w{{.])|(?<=-D)){name}["']?"""
    r"""(?:[ \t]*[:=][ \t]*|,?\s+"?value(?:From)?"?:[ \t]*)["']?(?P<value>[^\s"']*)"""
)


def unjudged_variables(files: Sequence[TextFile], signs: DetectionPatterns) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each variable in a deployment that changes a Spring client's settings which
    affect message loss, by filling in a placeholder or by activating other profiles. ``signs`` are the patterns of one
    broker product."""
    applications: dict[str, list[TextFile]] = {}
    others = []
    for file in files:
        if spring.FILE_NAME.fullmatch(file.path.name):
            applications.setdefault(posixpath.dirname(file.name), []).append(file)
        elif not is_document(file.name):
            others.append(file)
    variables = _Variables(others)
    for application in applications.values():
        if any(signs.title.lower() in file.text.lower() for file in application):
            try:
                documents = spring.documents_in(application)
                yield from _unjudged_placeholders(documents, variables, signs)
                yield from _unjudged_profiles(documents, variables, signs)
            except FormatError:  # its reader names the file
                continue


class _Variables:
    """The assignments in manifests, compose files, scripts and files of variables."""

    def __init__(self, files: Sequence[TextFile]) -> None:
        self._files = files
        self._cache: dict[str, list[tuple[Place, str]]] = {}

    def assignments(self, name: str) -> list[tuple[Place, str]]:
        """Return the place and the value of each assignment to a property, also under its name as a variable."""
        if name not in self._cache:
            self._cache[name] = [*self._search(name)]
        return self._cache[name]

    def _search(self, name: str) -> Iterator[tuple[Place, str]]:
        """Yield the place and the value of each assignment to a property such as a.b-c, or to its variable A_B_C,
        outside of comments."""
        spellings = {name, re.sub("[.-]", "_", name).upper()}
        pattern = re.compile(_ASSIGNMENT.format(name=f"(?-i:{'|'.join(map(re.escape, spellings))})"))
        for file in self._files:
            if any(spelling in file.text for spelling in spellings):
                text = "\n".join("" if line.lstrip().startswith("#") else line for line in file.lines)
                line = 1
                counted_to = 0
                for match in pattern.finditer(text):
                    line += text.count("\n", counted_to, match.start())
                    counted_to = match.start()
                    yield file.place(line), match["value"]


def _unjudged_placeholders(
    documents: Sequence[spring.Document], variables: _Variables, signs: DetectionPatterns
) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each variable that overrides the default of a placeholder, such as ${ACKS:all},
    in a Spring setting that affects message loss. The audit has judged only the default."""
    values = (value for document in documents for value in _deciding_values(document, signs).values())
    for name, default in dict.fromkeys(pair for value in values for pair in spring.PLACEHOLDER.findall(value)):
        for place, value in variables.assignments(name):
            if value != default:
                what = f"the variable {name}, which sets a client option that affects safety, is not read"
                step = "make its value the default of the placeholder"
                yield UnjudgedItem(
                    UnjudgedKind.FILE, place, what, Relevance.DECIDING, step, digest=digest_of(name, value)
                )


def _unjudged_profiles(
    documents: Sequence[spring.Document], variables: _Variables, signs: DetectionPatterns
) -> Iterator[UnjudgedItem]:
    """Yield a "not judged" record for each variable that activates other Spring profiles than the audit has judged, if
    those profiles differ in client settings that affect message loss."""
    deciding = [document for document in documents if document.condition and _deciding_values(document, signs)]
    if not deciding:
        return
    judged = spring.active_documents(documents, spring.active_profiles(documents))
    if not any(f".{signs.title.lower()}." in key for key in spring.merged(judged)):
        judged = deciding  # the reader takes the only profile that has the broker, or else names them all
    active_values = (document.properties[_ACTIVE].value for document in documents if _ACTIVE in document.properties)
    names = [_ACTIVE, *(name for value in active_values for name, _ in spring.PLACEHOLDER.findall(value))]
    for place, value in (pair for name in names for pair in variables.assignments(name)):
        active = spring.active_documents(documents, spring.active_profiles(documents, re.findall(r"\w[\w.-]*", value)))
        differing = [document for document in deciding if (document in active) != (document in judged)]
        if differing:
            settings = sorted(str(_deciding_values(document, signs)) for document in differing)
            what = "a variable chooses other profiles of Spring than the files, with options that affect safety"
            step = f"name the deployed profiles in {_ACTIVE}"
            yield UnjudgedItem(
                UnjudgedKind.FILE, place, what, Relevance.DECIDING, step, digest=digest_of(value, *settings)
            )


def _deciding_values(document: spring.Document, signs: DetectionPatterns) -> dict[str, str]:
    """Return those properties of a Spring document that are client settings of one broker product and affect message
    loss, such as spring.kafka.producer.acks."""
    pattern = re.compile(rf"\.{re.escape(signs.title.lower())}\.(?:.*\.)?(?:{signs.client_keys})$")
    return {key: entry.value for key, entry in document.properties.items() if pattern.search(key)}
