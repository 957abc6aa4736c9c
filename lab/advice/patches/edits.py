"""Chooses where and how to edit a user's files so that one node, topic or client gets an advised setting.

Whether the edit has that effect is for `draft` to verify.
"""

import json
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Final

from lab.advice.config_parsing.candidate_files import may_be_json
from lab.advice.config_parsing.editing import JSON, Changing, Editing, Member, Shape
from lab.advice.config_parsing.inventory import Holder
from lab.advice.patches.containers import with_options, with_variable
from lab.advice.patches.documents import Document, NotEditableError, Splice
from lab.advice.patches.trees import Node, Tree, typed
from lab.plan.settings.declared import Scope
from lab.plan.settings.formats.entries import Entry, Part
from lab.plan.settings.formats.text_files import Place

_VALUE: Final = r"""(\$\{[^}]*\}|[^\s"',;}\]\\#]+)"""
_SEPARATOR: Final = r"""\\?["']?(?:[ \t]*[=:]\s*|\s+)(?:\\\s+)?\\?["']?"""


def written_place(entry: Entry | None) -> Place | None:
    """Return the line in which the user has written an entry, with its key there; None for a default."""
    if entry is None or not entry.line:
        return None
    place = entry.file.place(entry.line)
    return replace(place, key=place.key or entry.key) if place.line and not place.default_of else None


class Editor:
    """Edits one state of a user's files, whose content it gets by resolved path. Raises NotEditableError."""

    def __init__(self, editing: Editing, content: Callable[[Path], bytes]) -> None:
        self._editing = editing
        self.document = cache(lambda path: Document(path.resolve(), content(path.resolve())))
        self._tree: Callable[[Path], Tree] = cache(lambda path: Tree(self.document(path)))

    def is_operated(self, holder: Holder, change: Changing) -> bool:
        """Return whether the setting belongs in a resource that an operator applies to the running cluster."""
        resource = self._resource(holder)
        if resource is None or not any(self._editing.members(resource.text_of("kind"), change)):
            return False
        spec = resource.get("spec")
        switch = self._editing.prevents_updates
        return not (spec and switch and spec.text_of(switch).lower() == "true")

    def edits(self, holder: Holder, change: Changing) -> list[Splice]:
        """Return the edits for one holder of a setting."""
        entry = holder.part.entries.get(holder.key)
        place = written_place(entry)
        declared = change.values.declared
        if entry and (
            entry.value == change.value
            or (change.name in declared and declared[change.name].is_same(entry.value, change.value))
        ):
            return []
        owner, members = self._members(holder, change)
        if owner and members and (place is None or members[0].shape is Shape.VALUE):
            tree = self._tree(holder.part.file.place().path)
            return [splice for member in members for splice in _of_member(tree, owner, member)]
        return [self._replaced(place, entry.value, change) if entry and place else self._added(holder, change)]

    def _resource(self, holder: Holder) -> Node | None:
        origin = holder.part.file.origin
        if origin is None or not _is_tree(origin.path):
            return None
        return self._tree(origin.path).around(origin.line, "apiVersion")

    def _members(self, holder: Holder, change: Changing) -> tuple[Node | None, list[Member]]:
        """Return the resource or the object of JSON that describes a holder, and the members to set in it."""
        resource = self._resource(holder)
        if resource and (members := [*self._editing.members(resource.text_of("kind"), change)]):
            return resource, members
        is_object = change.scope is not Scope.SERVER and may_be_json(holder.part.file)
        if is_object and (members := [*self._editing.members(JSON, change)]):
            return self._object(holder.part, change), members
        return None, []

    def _object(self, part: Part, change: Changing) -> Node:
        """Find a topic or a consumer by its name, since a whole export may be one line; else by one of its members."""
        tree = self._tree(part.file.place().path)
        topic = change.topic
        name = "" if topic is None else topic.name if change.scope is Scope.TOPIC else topic.consumer
        named = [one for one in tree.named.get(name, ()) if one.parent and one.parent.name in ("queues", "streams")]
        if len(named) == 1:
            return named[0]
        for place in filter(None, map(written_place, part.entries.values())):
            found = [one.parent for one in tree.in_line(place.line) if one.name == place.key and one.parent]
            if found and found[0].name != "arguments":
                return _nearest(tree, found, [name])
        raise NotEditableError

    def _replaced(self, place: Place, old: str, change: Changing) -> Splice:
        document: Document = self.document(place.path)
        start, end = document.span(place.line)
        if _is_tree(place.path):
            tree = self._tree(place.path)
            scalars = [node for node in tree.in_line(place.line) if node.is_scalar]
            if values := [*_values_of(place.key, scalars)]:
                return tree.replaced(_nearest(tree, values, change.name.split(".")), typed(change.value))
            end = max([end, *(node.end for node in scalars if node.style != "|")])  # all its lines have one place
        elif document.line(place.line).endswith("\\"):
            end = document.span(place.line + 1)[1]
        key = place.key.rpartition(".")[2] if self._editing.has_blocks else place.key
        behind_key = rf"(?i)(?:(?<![\w.-])|(?<=--)|(?<=\\n)){re.escape(key)}{_SEPARATOR}{_VALUE}"
        at_end = rf"""(?i)[\s=:"']({re.escape(old)})["']?\s*$"""
        for pattern in (at_end,) if " " in key else (behind_key, at_end):
            for found in re.compile(pattern).finditer(document.text, start, end):
                if not document.text[start : found.start()].rstrip().endswith("#"):
                    return document.new_value(*found.span(1), change.value)
        raise NotEditableError

    def _added(self, holder: Holder, change: Changing) -> Splice:
        part = holder.part
        editing = self._editing
        origin = holder.part.file.place()
        line = f"{holder.spelled}{editing.separator}{change.value}"
        if editing.has_blocks and "." in holder.spelled:
            block, _, key = holder.spelled.partition(".")
            place = written_place(part.entries.get(block))
            if place and (splice := _in_block(self.document(place.path), place.line, block, key, change.value)):
                return splice
            line = f"{block} {{ {key}{editing.separator}{change.value} }}"
        if part.file.origin is None and not _is_tree(origin.path):
            return self.document(origin.path).appended(line)
        if change.scope is Scope.CLIENT:  # the YAML of Spring Boot
            tree = self._tree(origin.path)
            path = holder.spelled.split(".")
            roots = [node for node in tree.nodes if node.parent is None]
            return tree.put(min(roots, key=lambda root: len(tree.find(root, path)[1])), path, typed(change.value))
        if splice := self._in_mounted_file(part, line) or self._as_variable(part, holder.key, change.value):
            return splice
        return with_options(self._tree(origin.path), origin.line, editing.options(holder.key, change.value), editing)

    def _in_mounted_file(self, part: Part, line: str) -> Splice | None:
        """Add a line to the first file that a container reads, which may be a text in a manifest."""
        places = [part.file.place(), *(part.file.places or map(written_place, part.entries.values()))]
        lines = {text.strip() for text in part.file.lines}
        for place in places:
            if place is None or not place.line or place.default_of or place.is_secret:
                continue
            if place.key and part.file.origin:  # a variable
                continue
            document: Document = self.document(place.path)
            if place.path.suffix in (".conf", ".properties"):
                return document.appended(line)
            if _is_tree(place.path):
                tree = self._tree(place.path)
                if file := next(filter(_holds_file, tree.in_line(place.line)), None):
                    return tree.with_line(file, line)
            if document.line(place.line).strip() in lines - {""}:  # a script writes this line as it stands
                return document.below(place.line, document.indent(place.line), line)
        return None

    def _as_variable(self, part: Part, key: str, value: str) -> Splice | None:
        others = [place for place in part.file.places if place.key and not (place.default_of or place.is_secret)]
        if not others or not (name := self._editing.variable(key, [place.key for place in others])):
            return None
        if _is_tree(others[0].path):
            return with_variable(self._tree(others[0].path), others[0].line, name, value)
        return self.document(others[0].path).appended(f"{name}={value}")


def _is_tree(path: Path) -> bool:
    return path.suffix.lower() in (".yaml", ".yml", ".json")


def _holds_file(node: Node) -> bool:
    is_data = node.parent is not None and node.parent.name == "data" and not node.name.endswith(".sh")
    return node.is_scalar and (is_data or node.name == "content") and not node.text.startswith("#!")


def _of_member(tree: Tree, owner: Node, member: Member) -> Iterator[Splice]:
    node, missing = tree.find(owner, member.path)
    if member.shape is Shape.TEXT:
        yield tree.put(owner, member.path, f"{member.text}\n") if missing else tree.with_line(node, member.text)
    elif member.shape is Shape.LIST_OF_LINES:
        yield tree.extended(node, [member.text]) if node.is_list else tree.put(owner, member.path, [member.text])
    elif member.shape is Shape.VALUE or not missing:
        yield tree.put(owner, member.path, typed(member.text))


def _values_of(key: str, scalars: Sequence[Node]) -> Iterator[Node]:
    """Yield the values of a key that is written as a member, as a variable of a pod, or as an option in a list."""
    for node in scalars:
        if node.parent is None:
            continue
        is_variable = node.name == "value" and node.parent.text_of("name") == key
        if is_variable or f".{key}".endswith(f".{node.name}"):
            yield node
        elif node.text == f"--{key}":
            yield from node.parent.children[node.parent.children.index(node) + 1 :][:1]


def _nearest(tree: Tree, nodes: Sequence[Node], names: Sequence[str]) -> Node:
    """Return the last node that lies in a mapping with one of these names, or else the last of all."""
    named = {node for name in names for node in tree.named.get(name, ())}
    return max(reversed(nodes), key=lambda node: not named.isdisjoint(node.outwards()))


def _in_block(document: Document, line: int, block: str, key: str, value: str) -> Splice | None:
    """Add a key to the block that begins in a line, or make a block of the switch with that name."""
    start, end = document.span(line)
    opening = re.compile(rf"""(?i)(?:(?<![\w/-])|(?<=\\n)){block}("?)\s*[:=]?\s*(\{{|"?(?:enabled?|true|on|yes)\b"?)""")
    found = opening.search(document.text, start)
    if found is None or found.start() > end:
        return None
    member = json.dumps({key: typed(value)})[1:-1] if found[1] else f"{key}: {value}"
    if found[2] != "{":
        return document.splice(*found.span(2), f"{{ {member} }}")
    line = document.line_at(found.end())
    comma = "" if document.text[found.end() :].lstrip().startswith("}") else ","
    if document.text[found.end() : document.span(line)[1]].partition("#")[0].strip():
        return document.splice(found.end(), found.end(), f" {member}{comma}")
    outer = document.indent(line)
    inner = document.indent(line + 1)
    return document.below(line, inner if len(inner) > len(outer) else f"{outer}  ", member + comma * bool(found[1]))
