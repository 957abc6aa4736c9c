"""Types for files that the audit cannot read as they are, such as Helm charts, with the commands that render them.

Helpers tell which brokers such a file deploys or names.
"""

import functools
import re
import shlex
from collections.abc import Callable, Iterable, Sequence
from dataclasses import KW_ONLY, dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Final

from lab.advice.advisors import readers
from lab.advice.config_parsing.detection_patterns import DetectionPatterns
from lab.plan.settings.formats.text_files import TextFile

_MANIFEST: Final = re.compile(r"""(?m)^[ \t-]{0,4}["']?apiVersion["']? *:(?! *["']?\d)""")  # Grafana's is a number


class UnreadForm(StrEnum):
    """The values complete the sentence "The file is …"."""

    CHART = "a Helm chart"
    VALUES = "a file of Helm values"
    HELMFILE = "a Helmfile with Helm values"
    FLUX = "a release with Helm values, as Flux has them"
    ARGO = "an Argo CD application with Helm values"
    KUSTOMIZE = "a kustomization"
    TEMPLATE = "a template"
    ANSIBLE = "a file of Ansible"
    PUPPET = "a file of Puppet"
    PROGRAM = "a program that generates a deployment"
    VARIABLES = "a script or a file of variables"
    TERRAFORM = "a file of Terraform"
    MANAGED = "the definition of a managed service"
    OPERATOR = "a resource of an operator that the lab does not read"
    RESOURCE = "a manifest without a workload or operator that the lab knows"
    COMPOSE = "a compose file without an image or command that the lab knows"


@dataclass(frozen=True, slots=True)
class Unread:
    """Files of one form that describe servers of a system. Without ``commands``, only a dump helps."""

    form: UnreadForm
    system: str
    names: Sequence[str]  # the files, the main one first
    _: KW_ONLY
    commands: Sequence[str] = ()  # each prints the manifests of one cluster
    preparation: str = ""  # a command that must come before them
    service: str = ""  # the managed one, or the operator
    unbuilt: Sequence[str] = ()  # the topologies that the files hint at, and that the lab cannot build
    is_certain: bool = True  # False if the files may as well belong to a cluster that others describe
    parts: Sequence[str] = ()  # the other files that go into its output


@dataclass(slots=True)
class UnreadFiles:
    """What a search for such forms has found, and the names of all files that would be misread as they stand."""

    found: list[Unread] = field(default_factory=list)
    withheld: set[str] = field(default_factory=set)
    charts: dict[str, Sequence[str]] = field(default_factory=dict)  # for each file of a chart all, Chart.yaml first
    unlisted: dict[str, str] = field(default_factory=dict)  # for a manifest, the kustomization above it that omits it


def systems_where(holds: Callable[[DetectionPatterns], object]) -> list[str]:
    """Return the names of the systems for whose `DetectionPatterns` the function ``holds`` is true."""
    return [name for name, reader in readers().items() if holds(reader.signs)]


def plain_text(file: TextFile) -> str:
    """Return a file's text as detection patterns see it: in lower case, and with empty lines in place of comments."""
    return "\n".join("" if line.lstrip().startswith("#") else line for line in file.lines).lower()


def is_manifest(file: TextFile) -> bool:
    """Return whether a file has resources of Kubernetes."""
    return "apiVersion" in file.text and _MANIFEST.search(file.text) is not None


def deployed_systems(file: TextFile, keys: str = "image|repository|chart") -> list[str]:
    """Return the systems whose servers a YAML file names under one of these keys, or as the kind of a resource."""
    lowered = file.text.lower()
    if not systems_where(lambda signs: any(word in lowered for word in signs.words)):
        return []
    text = plain_text(file)
    values = re.findall(rf"""(?m)^[ \t-]*(?:{keys}): *["']?([^\s"']+)""", text)
    names = {re.split("[:@]", value.rstrip("/").rpartition("/")[2])[0] for value in values}
    kinds = set(re.findall(r"""(?m)^(?:- |  )?kind: *["']?(\w+)""", text))
    return systems_where(lambda signs: _has_match(signs.servers, names) or _has_match(signs.kinds, kinds))


def named_systems(path: Path, folders: int) -> list[str]:
    """Return the broker products that a file's name mentions, such as kafka in kafka-values.yaml. If it mentions none,
    return those in the name of the nearest folder that does, going at most ``folders`` levels up."""
    for step in reversed((*_real_folder(path.parent.absolute()).parts, path.name)[-1 - folders :]):
        if systems := [name for name, reader in readers().items() if reader.signs.is_named_in(step)]:
            return systems
    return []


def unbuildable_topologies(system: str, files: Iterable[TextFile]) -> list[str]:
    """Return the topologies of a system that the lab cannot build, and of which these files have settings."""
    text = "\n".join(map(plain_text, files))
    return [name for name, keys in readers()[system].signs.unbuilt.items() if re.search(keys, text, re.MULTILINE)]


def shell_argument(word: Path | str) -> str:
    """Return a path or a name as one argument of a shell command, which no program takes for an option."""
    text = str(word)
    return shlex.quote(f"./{text}" if text.startswith("-") and text != "-" else text)


@functools.lru_cache(maxsize=1024)
def _real_folder(folder: Path) -> Path:
    """Return a folder with its links resolved. The answer is cached, since many files share a folder."""
    return folder.resolve()


def _has_match(pattern: str, names: Iterable[str]) -> bool:
    return any(re.fullmatch(pattern, name) for name in names)
