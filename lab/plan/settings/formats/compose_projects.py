"""Merges the services of compose files as Docker Compose does, without running it; keeps each value's file and line.

Variables come from the file .env alone, so that a result does not depend on the shell of whoever asks for it.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Any, Final

from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.env_files import interpolated, raw_variables_in, variables_in
from lab.plan.settings.formats.placed_texts import Placed
from lab.plan.settings.formats.text_files import TextFile
from lab.plan.settings.formats.yaml_tables import LimitError, Table, Text, values_in, with_texts

MAIN_NAMES: Final = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
OVERRIDE_NAMES: Final = tuple(name.replace(".", ".override.") for name in MAIN_NAMES)
TOP_KEY: Final = re.compile(r"""(?m)^["']?(services|include)["']?\s*:""")
JOINED: Final = ("volumes", "env_file", "configs", "secrets", "tmpfs")
"""The lists to which an overriding file adds."""
DEPTH_MAX: Final = 10


def is_compose_text(file: TextFile) -> bool:
    """Return whether a file looks like a compose file. Those of CI systems and Helm's values have services, too."""
    is_other = re.search(r"values|gitlab-ci|travis|drone|woodpecker", file.path.name) is not None
    if is_other or file.path.suffix.lower() not in (".yml", ".yaml", ""):
        return False
    return ("services" in file.text or "include" in file.text) and TOP_KEY.search("\n".join(file.lines)) is not None


def path_of(text: Text) -> str:
    """Return the name of the file to which a compose file refers."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(text.file.name), text.replace("\\", "/")))


def env_files_of(service: Table) -> Iterator[tuple[Text, bool]]:
    """Yield the paths of a service's files of variables in their order, each with whether it has the format `raw`."""
    listed = service.get("env_file")
    for one in listed if isinstance(listed, list) else [listed]:
        if isinstance(one, Table):
            yield one.text("path"), one.text("format") == "raw"
        elif isinstance(one, Text):
            yield one, False


def environment_of(service: Table) -> Table:
    """Return the variables of a service as a table, which may be written as a list. One without a value is None."""
    pairs = ((item, *item.partition("=")) for item in service.texts("environment"))
    listed = {name.strip(): item.with_text(value) if sign else None for item, name, sign, value in pairs}
    return service.table("environment").with_members(service.table("environment") | listed)


class Projects:
    """The compose projects among some files. Raises LimitError."""

    def __init__(self, files: Sequence[TextFile]) -> None:
        self.files = {file.name: file for file in files}
        self.mistakes: dict[str, FormatError] = {}  # by the name of the file that cannot be read
        self.documents: dict[str, Table] = {}  # by the name of the file that stands for the project
        self.parts: dict[str, set[str]] = {}  # the names of all files of each project
        self._loaded: dict[tuple[str, str], Table] = {}
        for file in filter(is_compose_text, files):
            self._name = file.name
            self.parts[file.name] = set()
            try:
                document = self._project(file)
                self._check_env_files(document, file.name)
                self.documents[file.name] = document
            except LimitError:
                raise
            except FormatError as error:
                self.mistakes[file.name] = error
        used = {part for name in self.documents for part in self.parts[name] - {name, *self._beside(name, MAIN_NAMES)}}
        self.documents = {name: document for name, document in self.documents.items() if name not in used}

    def variables(self, project: str) -> dict[str, Placed]:
        """Return the variables that the files of a project may use."""
        return next((variables_in(self.files[name]) for name in self._beside(project, [".env"])), {})

    def single_documents(self) -> list[Table]:
        """Return each file that was read, as it is before it is merged with others."""
        return [*{name: document for (_, name), document in self._loaded.items()}.values()]

    def variables_of(self, name: str, project: str, *, is_raw: bool) -> dict[str, Placed]:
        """Return the variables that the env_file with this name gives to a service of a project."""
        return (raw_variables_in if is_raw else variables_in)(self.files[name], self.variables(project))

    def _check_env_files(self, document: Table, project: str) -> None:
        """Raise FormatError if Compose cannot read an env_file of a project, since it then starts no service."""
        for service in map(document.table("services").table, document.table("services")):
            for path, is_raw in env_files_of(service):
                if path_of(path) in self.files:
                    self.variables_of(path_of(path), project, is_raw=is_raw)

    def _beside(self, name: str, others: Sequence[str]) -> list[str]:
        paths = (posixpath.join(posixpath.dirname(name), other) for other in others)
        return [path for path in paths if path in self.files][:1]

    def _project(self, file: TextFile) -> Table:
        """A main file gets its override file. Another whose services lack their images is laid over the main one."""
        own = self._whole(file, 0)
        services = own.table("services")
        if file.path.name in MAIN_NAMES:
            for name in self._beside(file.name, OVERRIDE_NAMES):
                own = _merged(own, self._whole(self.files[name], 0))
        elif any(not services.table(name).keys() & {"image", "build"} for name in services):
            for name in self._beside(file.name, MAIN_NAMES):
                own = _merged(self._whole(self.files[name], 0), own)
        return own

    def _whole(self, file: TextFile, depth: int) -> Table:
        """Return a file with those that it includes, and with the services that its own ones extend."""
        document = self._document(file)
        services = {name: self._service(file, name, 0) for name in document.table("services")}
        whole = document.with_members(document | {"services": document.table("services").with_members(services)})
        included = document.with_members({})
        for path in _included(document):
            if path_of(path) not in self.parts[self._name]:
                included = _merged(included, self._whole(self._referred(path, depth), depth + 1))
        return _merged(included, whole)

    def _service(self, file: TextFile, name: str, depth: int) -> Table:
        service = self._document(file).table("services", name)
        service = service.with_members(service | {"environment": environment_of(service)})
        if not (base := service.text("extends") or service.text("extends", "service")):
            return service
        other = self._referred(service.text("extends", "file") or base.with_text(file.path.name), depth)
        return _merged(self._service(other, base, depth + 1), service)

    def _referred(self, path: Text, depth: int) -> TextFile:
        if depth >= DEPTH_MAX:
            raise FormatError(str(path.placed.place), f"include or extends is nested more than {DEPTH_MAX} deep")
        if path_of(path) not in self.files:
            raise FormatError(str(path.placed.place), f"{path} is not among the files; name a folder that has both")
        return self.files[path_of(path)]

    def _document(self, file: TextFile) -> Table:
        if (self._name, file.name) not in self._loaded:
            self.parts[self._name].add(file.name)
            document = next((one for one in values_in(file) if isinstance(one, Table)), Table(file, 1))
            variables = self.variables(file.name) | self.variables(self._name)
            self.parts[self._name] |= {one.place.name for one in variables.values()}
            filled_in = with_texts(document, lambda text: text.with_text(interpolated(text, variables)))
            self._loaded[self._name, file.name] = filled_in
        return self._loaded[self._name, file.name]


def _included(document: Table) -> Iterator[Text]:
    yield from document.texts("include")
    for entry in document.tables("include"):
        yield from entry.texts("path")


def _merged(base: Table, override: Table) -> Table:
    members: dict[str, Any] = {key: value for key, value in base.items() if key not in override.replacing}
    for key, value in override.items():
        earlier = members.get(key)
        if isinstance(earlier, Table) and isinstance(value, Table):
            members[key] = _merged(earlier, value)
        elif key in JOINED and earlier and value:
            members[key] = [item for one in (earlier, value) for item in (one if isinstance(one, list) else [one])]
        else:
            members[key] = value
    merged = base.with_members(members)
    merged.replacing = override.replacing
    return merged
