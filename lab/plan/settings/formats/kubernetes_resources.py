"""Finds the resources of Kubernetes in a user's files.

A manifest may have megabytes that say nothing about brokers. It is therefore cut into its resources as text, and each
of them is parsed only when a reader asks for its kind and for something that it mentions.
"""

import base64
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any, Final

from checkers.text.decoding import decoded
from lab.plan.settings.deployment import Fact
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.placed_texts import Placed, common_length
from lab.plan.settings.formats.text_files import TextFile
from lab.plan.settings.formats.yaml_tables import LimitError, Table, Text, values_in, with_texts

CONFIG_MAP: Final = "ConfigMap"
SECRET: Final = "Secret"
RESOURCES_MAX: Final = 20_000
"""Of one kind, and only those that have to be parsed."""
ENDINGS: Final = (".yaml", ".yml", ".json", ".txt", ".out", "")
SEPARATOR: Final = re.compile(r"\n(?=---(?:\s|$))")
KIND: Final = re.compile(r"""\nkind: *["']?(\w+)""")
KIND_OF_ITEM: Final = re.compile(r"""\n[- ] kind: *["']?(\w+)""")
ANCHOR: Final = re.compile(r"&(?<=[\s\[,]&)[\w-]+\s")
ANY_VERSION: Final = re.compile(r"""apiVersion["']?\s*:""")
TEMPLATE: Final = re.compile(r"(?<!\$)\{\{|\{%|<%")
PARAMETER: Final = re.compile(r"\$\{\{(\w+)\}\}|\$\{(\w+)\}")


@dataclass(frozen=True, eq=False)
class Resource:
    """One resource. With ``has_parameters`` it comes from a Template of OpenShift, whose defaults are filled in."""

    body: Table
    has_parameters: bool = False

    @property
    def kind(self) -> str:
        """Its kind, such as StatefulSet."""
        return str(self.body.text("kind"))

    @property
    def name(self) -> str:
        """Its name."""
        return str(self.body.text("metadata", "name"))

    @property
    def namespace(self) -> str:
        """Empty if the command that applies it decides."""
        return str(self.body.text("metadata", "namespace"))

    @property
    def spec(self) -> Table:
        """Its specification."""
        return self.body.table("spec")

    def label(self, name: str) -> Text:
        """Return the value of a label."""
        return self.body.text("metadata", "labels", name)

    def nearest(self, others: Sequence[Resource], namespace: str = "") -> list[Resource]:
        """Return those of several resources with one name that this one means: they are in its namespace, or in the
        given one, and in the nearest file. So the environments of a repository are never mixed."""
        namespace = namespace or self.namespace
        path = self.body.file.name.split("/")
        ranks = {
            other: (common_length(path, other.body.file.name.split("/")), other.namespace == namespace)
            for other in others
            if not namespace or other.namespace in ("", namespace)
        }
        best = max(ranks.values(), default=None)
        return [other for other, rank in ranks.items() if rank == best]


@dataclass(frozen=True, eq=False)
class _Section:
    """A document, or an item of a List. ``kind`` is empty if only parsing tells what it has."""

    file: TextFile
    text: str
    line: int
    kind: str

    @cached_property
    def resources(self) -> list[Resource]:
        """Raises FormatError, except for a template, which has no resources yet."""
        try:
            return [one for value in values_in(self.file, self.text, self.line) for one in resources_in(value)]
        except FormatError as error:
            if isinstance(error, LimitError) or not TEMPLATE.search(self.text):
                raise
            return []


class Resources:
    """The resources of some files. All methods raise FormatError if one that they need is not valid YAML."""

    def __init__(self, files: Sequence[TextFile]) -> None:
        self._sections: dict[str, list[_Section]] = {}
        self._named: dict[tuple[str, str], list[Resource]] = {}
        for section in (section for file in files if _may_be_manifest(file) for section in _sections(file)):
            self._sections.setdefault(section.kind, []).append(section)
            if ANCHOR.search(section.text):
                _refuse_explosion(section)

    def find(self, kind: str, mark: str) -> list[Resource]:
        """Return the resources of a kind, at least those in whose text the pattern ``mark`` is found."""
        search = re.compile(mark).search
        sections = [*self._sections.get(kind, ()), *(one for one in self._sections.get("", ()) if kind in one.text)]
        sections = [section for section in sections if search(section.text)]
        if len(sections) > RESOURCES_MAX:
            words = f"there are {len(sections):,} resources {kind}, and the lab reads {RESOURCES_MAX:,} at most"
            raise LimitError(sections[0].file.name, f"{words}; select some with `kubectl get -l LABEL`")
        return [one for section in sections for one in section.resources if one.kind == kind]

    def parsed(self) -> Iterator[Resource]:
        """Yield the resources that readers have asked for so far."""
        for sections in self._sections.values():
            yield from (one for section in sections for one in vars(section).get("resources", ()))

    def of_operator(self, group: str, kind: str) -> list[Resource]:
        """Return the resources of a kind in an API group such as kafka.strimzi.io."""
        return [one for one in self.find(kind, re.escape(group)) if one.body.text("apiVersion").startswith(f"{group}/")]

    def named(self, kind: str, name: str, user: Resource) -> list[Resource]:
        """Return the resource to which another one refers; several if it is defined more than once."""
        if (kind, name) not in self._named:
            self._named[kind, name] = [
                one for one in self.find(kind, rf"{re.escape(name)}(?![\w.-])") if one.name == name
            ]
        return user.nearest(self._named[kind, name])

    def data(self, kind: str, name: str, user: Resource) -> dict[str, Placed] | None:
        """Return the values of a ConfigMap or a Secret; None if it is not among the files."""
        if not (found := self.named(kind, name, user)):
            return None
        body = only_one(found).body
        encoded, plain = map(body.table, ("data", "stringData") if kind == SECRET else ("binaryData", "data"))
        values = {key: value for key in encoded if (value := _decoded(encoded.text(key))) is not None}
        values |= {key: plain.text(key).placed for key in plain}
        return {key: replace(one, place=replace(one.place, is_secret=kind == SECRET)) for key, one in values.items()}


def only_one(definitions: Sequence[Resource]) -> Resource:
    """Return the resource that all these define alike. Raises FormatError if they differ, as a patch does."""
    first, *others = definitions
    for other in others:
        if other.body != first.body:
            raise FormatError(
                str(other.body.place),
                f"the {first.kind} {first.name} is defined in {first.body.place}, too; name the files of one "
                "environment, or apply patches with `kustomize build FOLDER | lab assess -`",
            )
    return first


def count_at(table: Table, key: str, default: int | None = None, owner: str = "") -> Fact[int]:
    """Return a number of nodes, or the default of its ``owner``. Raises FormatError if the file does not tell it."""
    written = table.text(key).typed
    if table.get(key) is None and default is not None:
        return Fact(default, table.place, owner)
    if not re.fullmatch(r"[0-9]{1,6}", written.text):
        words = f"{key} is not a whole number; give the lab what you deploy, such as the output of `kustomize build`"
        raise FormatError(str(written.place), f"{words} or of `kubectl get KIND -o yaml`")
    return Fact(int(written.text), written.place)


def resources_in(value: Any, *, has_parameters: bool = False) -> Iterator[Resource]:
    """Yield the resource of a document, or those of a list or of a Template."""
    if isinstance(value, list):
        for item in value:
            yield from resources_in(item, has_parameters=has_parameters)
    elif not isinstance(value, Table):
        return
    elif value.text("kind").endswith("List"):
        yield from resources_in(value.tables("items"), has_parameters=has_parameters)
    elif value.text("kind") == "Template" and not has_parameters:
        yield from resources_in(_objects_of_template(value), has_parameters=True)
    elif "kind" in value:
        yield Resource(value, has_parameters)


def _objects_of_template(template: Table) -> Any:
    given = {str(one.text("name")): one.text("value") for one in template.tables("parameters") if "value" in one}

    def filled_in(text: Text) -> Text:
        return text.with_text(PARAMETER.sub(lambda found: given.get(found[1] or found[2], found[0]), text))

    return with_texts(template.tables("objects"), filled_in)


def _decoded(text: Text) -> Placed | None:
    """Return None for a value that is not base64, such as an encrypted one."""
    try:
        raw = base64.b64decode("".join(text.split()), validate=True)
    except ValueError:
        return None
    return Placed(decoded(raw), text.placed.place)


def _may_be_manifest(file: TextFile) -> bool:
    is_of_chart = "templates" in file.path.parts and "{{" in file.text and "# Source: " not in file.text
    return file.path.suffix.lower() in ENDINGS and not is_of_chart and ANY_VERSION.search(file.text) is not None


def _refuse_explosion(section: _Section) -> None:
    try:
        _ = section.resources
    except LimitError:
        raise
    except FormatError:
        return


def _sections(file: TextFile) -> Iterator[_Section]:
    line = 1
    for document in SEPARATOR.split(file.text.replace("\r\n", "\n").replace("\r", "\n")):
        kinds = KIND.findall(f"\n{document}")
        kind = kinds[0] if kinds else ""
        if kinds[1:] and not TEMPLATE.search(document):
            yield from _unseparated(file, document, line)
        else:
            yield from _of_document(_Section(file, document, line, kind))
        line += document.count("\n") + 1


def _unseparated(file: TextFile, text: str, line: int) -> Iterator[_Section]:
    """The outputs of several `kubectl get` that were appended to one file have no separator."""
    for document in re.split(r"\n(?=apiVersion:)", text):
        kind = KIND.search(f"\n{document}")
        yield from _of_document(_Section(file, document, line, kind[1] if kind else ""))
        line += document.count("\n") + 1


def _of_document(document: _Section) -> Iterator[_Section]:
    """Yield a document, or the items of a List as kubectl prints it."""
    is_list = document.kind.endswith("List")
    if not is_list or "items:\n- " not in document.text or re.search(r": &[\w-]+\s", document.text):
        yield replace(document, kind="") if is_list or document.kind == "Template" else document
        return
    line = document.line
    for text in re.split(r"\n(?=- |[a-z])", document.text):
        if text.startswith("- "):
            found = KIND_OF_ITEM.search(f"\n{text}")
            yield _Section(document.file, text, line, found[1] if found and found[1] != "Template" else "")
        line += text.count("\n") + 1
