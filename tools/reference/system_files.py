"""Generates the manual's reference for users' own broker drivers ("system files"), from their interface's docstrings.

It has all that such a file defines, gets and returns, and also uses the comments of the interface.
"""

import ast
import inspect
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from checkers.declarations.claims import Remedy
from lab.plan.aging_table import AgingSign
from lab.plan.settings.declared import ByVersion, Declarations, Deviation, Scope, Setting
from lab.plan.settings.resolved import Resolved
from lab.systems.interface.programs import Entrance, Habit, ProgramGuide
from lab.systems.system_files import api
from lab.systems.system_files.optional_members import OptionalAttributes, OptionalClientMethods, OptionalMethods
from lab.systems.system_files.shipped_classes import shipped_system
from tools.reference.source_code import attribute_docstrings
from tools.reference.table import Table, code, codes

PROTOCOLS: Final[Mapping[str, type]] = {
    "System": api.MessageSystem,
    "Optional attributes": OptionalAttributes,
    "Optional methods": OptionalMethods,
    "Client": api.Client,
    "Optional methods of a client": OptionalClientMethods,
    "Consumer": api.Consumer,
    "Transactor": api.Transactor,
}
"""What the file defines, by the heading of its table."""
VALUES: Final = (
    api.Node, api.Settings, api.Program, api.Promise, api.Limit, api.Status, api.Role, api.Words, api.Delivery,
    api.Mode, api.Stored, api.Extent, api.Pending,
)  # fmt: skip
DECLARATIONS: Final = (
    ProgramGuide, Entrance, Habit, Remedy, Declarations, Setting, Scope, Deviation, ByVersion, Resolved, AgingSign,
    api.Repair,
)  # fmt: skip
"""The values that mainly the shipped systems need. They have a page of their own."""
EXCEPTIONS: Final = (api.NotStored, api.NoSuchTopic, api.NeverComplete)


def tables() -> Iterator[Table]:
    """Yield the tables of the contract's classes and functions."""
    yield from class_tables(PROTOCOLS, VALUES, EXCEPTIONS)
    yield Table("Functions", ("function", "meaning"), [(code("shipped_system"), _markdown(shipped_system.__doc__))])
    link = "[Further declarations of a system](../../lab/system-declarations.md)"
    yield Table("Further classes", ("classes", "page"), [(codes(value.__name__ for value in DECLARATIONS), link)])


def declaration_tables() -> Iterator[Table]:
    """Yield a table for each class of `DECLARATIONS`."""
    return map(_value_table, DECLARATIONS)


def class_tables(protocols: Mapping[str, type], values: Iterable[type], exceptions: Iterable[type]) -> Iterator[Table]:
    """Yield a table for each protocol and value, whose first row describes the class, and one for the exceptions."""
    for title, protocol in protocols.items():
        rows = [(name, meaning) for name, _, meaning in _members(protocol)]
        yield Table(title, ("member", "meaning"), [("*all*", _markdown(protocol.__doc__)), *rows])
    yield from map(_value_table, values)
    meanings = [(code(exception.__name__), _markdown(exception.__doc__)) for exception in exceptions]
    yield Table("Exceptions", ("exception", "meaning"), meanings)


def _value_table(value: type) -> Table:
    whole = (f"**{value.__name__}**", "", _markdown(value.__doc__))
    return Table(value.__name__, ("field", "default", "meaning"), [whole, *_members(value)])


def _members(kind: type) -> Iterator[tuple[str, str, str]]:
    """Yield name, default and meaning of each attribute and method. The meaning is a docstring, or else the comment
    at the end of the attribute's line."""
    source = inspect.getsource(kind)
    docstrings = attribute_docstrings(kind)
    (definition,) = ast.parse(source).body
    assert isinstance(definition, ast.ClassDef)
    for statement in definition.body:
        match statement:
            case ast.AnnAssign(target=ast.Name(name), value=default) if not name.startswith("_"):
                comment = source.splitlines()[statement.lineno - 1].partition("  # ")[2]
                yield code(name), _default(default), _markdown(docstrings.get(name, comment))
            case ast.FunctionDef(name=name, args=arguments, decorator_list=decorators) if not name.startswith("_"):
                names = [argument.arg for argument in arguments.args]
                if arguments.kwonlyargs:
                    names += ["*", *(argument.arg for argument in arguments.kwonlyargs)]
                call = f"{name}({', '.join(names)})"
                yield code(name if decorators else call), "", _markdown(ast.get_docstring(statement))


def _default(expression: ast.expr | None) -> str:
    """Return a field's default as Markdown. One that is computed is an empty collection."""
    if expression is None:
        return "required"
    return code(ast.unparse(expression).replace("'", '"')) if isinstance(expression, ast.Constant) else "empty"


def _markdown(docstring: str | None) -> str:
    return " ".join((docstring or "").replace("``", "`").split())
