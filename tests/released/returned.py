"""The members of the objects that documented functions and classes hand out, as lines of returned.txt.

A line has the path by which a program reaches an object, such as ``checkers.facts:Facts.history.sends``, and the public
members of that object. Paths follow the type annotations, so a class may be renamed or moved, but not lose a member.
The list ends with 0.7.0. A later member is promised only if the manual lists it.
"""

import importlib
import inspect
import typing
from functools import cache

OURS = ("checkers", "nodes", "nemesis", "lab", "brokerlab")


def is_ours(kind):
    return isinstance(kind, type) and kind.__module__.partition(".")[0] in OURS


def classes_in(annotation):
    """Our classes in a type annotation, also those of optional values and of the items of containers."""
    found = [annotation] if is_ours(annotation) else []
    return found + [kind for argument in typing.get_args(annotation) for kind in classes_in(argument)]


def annotations(owner):
    """The annotations of a class or function; none if they name something that is imported only for type checkers."""
    try:
        return typing.get_type_hints(owner)
    except (NameError, TypeError):
        return {}


@cache
def members(kind):
    """The public members of a class, each with the annotation of its value or result."""
    found = {}
    for base in filter(is_ours, reversed(kind.__mro__)):
        found |= dict.fromkeys(inspect.get_annotations(base))
        for name, member in vars(base).items():
            function = next((getattr(member, at) for at in ("fget", "func", "__func__") if hasattr(member, at)), member)
            found[name] = annotations(function).get("return") if inspect.isfunction(function) else None
    return {name: annotation for name, annotation in (found | annotations(kind)).items() if name[0] != "_"}


def classes_at(path):
    """The classes of the objects that a path leads to."""
    module, _, steps = path.partition(":")
    name, *steps = steps.split(".")
    start = getattr(importlib.import_module(module), name)
    kinds = [start] if isinstance(start, type) else classes_in(annotations(start).get("return"))
    for step in steps:
        kinds = [found for kind in kinds for found in classes_in(members(kind).get(step))]
    return kinds


def lost(listed):
    """The members of the lines that no object at their path has any more."""
    for line in listed:
        path, *names = line.split()
        present = {name for kind in classes_at(path) for name in members(kind)}
        yield from (f"{path}.{name}" for name in names if name not in present)
