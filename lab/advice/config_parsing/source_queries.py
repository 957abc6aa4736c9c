"""Builds the ast-grep queries with which `lab audit` finds unsafe client calls in an application's source code.

Each `SourceRule` has such queries. They are plain values, so this needs no parser.
"""

from collections.abc import Mapping
from typing import Any, Final

Query = Mapping[str, Any]

GO = "go"
JAVA = "java"
PYTHON = "python"
JAVASCRIPT = "javascript"
TYPESCRIPT = "typescript"
DISCARDED: Final[Query] = {"inside": {"kind": "expression_statement"}}
"""A call whose result nothing takes."""
_IN_FOR_EACH: Final[Query] = {
    "kind": "argument_list",
    "inside": {"has": {"field": "name", "regex": "^(forEach|ifPresent)"}},
}
DISCARDED_IN_JAVA: Final[Query] = {
    "any": [DISCARDED, {"inside": {"kind": "lambda_expression", "inside": _IN_FOR_EACH}}]
}
"""The same, or the whole body of a lambda whose result nothing takes."""


def node(kind: str, regex: str) -> Query:
    """Return the query for a node whose text has a pattern."""
    return {"kind": kind, "regex": regex}


def part(name: str, regex: str) -> Query:
    """Return the condition that the text of a node's named part has a pattern."""
    return {"has": {"field": name, "regex": regex}}


def argument(position: int, regex: str) -> Query:
    """Return the condition on the argument of a call at a position, counted from 1 and without comments."""
    nth = {"position": position, "ofRule": {"not": {"regex": r"^(/[/*]|#)"}}}
    return {"has": {"field": "arguments", "has": {"nthChild": nth, "regex": regex}}}


def containing(query: Query) -> Query:
    """Return the condition that a node has another one at any depth."""
    return {"has": {**query, "stopBy": "end"}}


def keyword(regex: str) -> Query:
    """Return the condition that a call in Python has such a keyword argument."""
    return {"has": {"field": "arguments", "has": node("keyword_argument", regex)}}


def call(callee: str, *conditions: Query) -> Query:
    """Return the query for a call in Go, JavaScript or TypeScript."""
    return {"kind": "call_expression", "all": [part("function", callee), *conditions]}


def python_call(callee: str, *conditions: Query) -> Query:
    """Return the query for a call in Python."""
    return {"kind": "call", "all": [part("function", callee), *conditions]}


def java_call(method: str, *conditions: Query) -> Query:
    """Return the query for a call in Java."""
    return {"kind": "method_invocation", "all": [part("name", method), *conditions]}


def in_scripts(query: Query) -> dict[str, Query]:
    """Return one query for JavaScript and TypeScript."""
    return {JAVASCRIPT: query, TYPESCRIPT: query}
