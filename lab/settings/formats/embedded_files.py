"""Finds files inside of YAML and JSON, as ConfigMaps of Kubernetes and values of Helm have them."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

import yaml

from lab.settings.formats.yaml_documents import LOADER, MISTAKES

CONFIG_MAP: Final = "ConfigMap"


@dataclass(frozen=True, slots=True)
class EmbeddedFile:
    """A text inside of another file. ``line`` is the line of the outer file in which it begins.

    ``config_map`` is the name of the ConfigMap that has it. With ``in_one_line`` the text is quoted and stands in that
    line as a whole.
    """

    name: str
    text: str
    line: int
    config_map: str = ""
    in_one_line: bool = False


def embedded_files(text: str) -> Iterator[EmbeddedFile]:
    """Yield the files inside of a YAML file, or none if it has a mistake."""
    try:
        documents = [*yaml.compose_all(text, LOADER)]
    except MISTAKES:
        return
    for document in documents:
        yield from _files_of(document, "")


def _files_of(node: yaml.Node | None, config_map: str) -> Iterator[EmbeddedFile]:
    """Yield the texts below a node that have a name and several lines."""
    if isinstance(node, yaml.SequenceNode):
        for item in node.value:
            yield from _files_of(item, config_map)
    if not isinstance(node, yaml.MappingNode):
        return
    values = {key.value: value for key, value in node.value if isinstance(key, yaml.ScalarNode)}
    if _text(values.get("kind")) == CONFIG_MAP and isinstance(values.get("metadata"), yaml.MappingNode):
        names = {key.value: _text(value) for key, value in values["metadata"].value}
        config_map = names.get("name", "")
    for name, value in values.items():
        if not isinstance(value, yaml.ScalarNode):
            yield from _files_of(value, config_map)
        elif "\n" in value.value.strip() or value.style in ("|", ">"):
            is_block = value.style in ("|", ">")
            line = value.start_mark.line + (2 if is_block else 1)
            yield EmbeddedFile(str(name), value.value, line, config_map, in_one_line=not is_block)


def _text(node: yaml.Node | None) -> str:
    return str(node.value) if isinstance(node, yaml.ScalarNode) else ""
