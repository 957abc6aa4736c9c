"""Generates the mutants for `make mutants`: the one-line changes that can be made to a source file."""

import ast
import copy
import re
from collections.abc import Iterator
from dataclasses import dataclass

from benches.mutants.sources import Place, Source, functions_in

Changes = Iterator[tuple[str, ast.AST]]
"""The kinds of change of one node, each with the node that replaces it."""


def _both_ways(*pairs: tuple[type[ast.AST], type[ast.AST]]) -> dict[type[ast.AST], type[ast.AST]]:
    """Return a dictionary that maps each member of a pair to the other one."""
    return dict(pairs) | {second: first for first, second in pairs}


NEGATIONS = _both_ways(
    (ast.Eq, ast.NotEq), (ast.Is, ast.IsNot), (ast.In, ast.NotIn), (ast.Lt, ast.GtE), (ast.Gt, ast.LtE)
)
BOUNDARIES = _both_ways((ast.Lt, ast.LtE), (ast.Gt, ast.GtE))
OPPOSITE_OPERATORS = _both_ways((ast.And, ast.Or), (ast.BitAnd, ast.BitOr), (ast.Add, ast.Sub), (ast.Mult, ast.Div))
OPPOSITE_FUNCTIONS = {
    "all": "any",
    "any": "all",
    "min": "max",
    "max": "min",
    "minimum": "maximum",
    "maximum": "minimum",
}
OPPOSITE_TIMES = {"begin": "end", "end": "begin"}
OPPOSITE_LEVELS = {"VIOLATION": "NOTE", "NOTE": "VIOLATION", "TRUE": "FALSE", "FALSE": "TRUE"}
FAULT_VERIFIER_NAME = re.compile(r"prove|_check_(injected|healed)")
"""Matches the names of the functions that verify that a fault was injected or healed."""


@dataclass(frozen=True)
class Mutant:
    """One change: `after` replaces the node `before`, which belongs to the statement at `place`."""

    source: Source
    place: Place
    kind: str
    before: ast.expr | ast.stmt
    after: ast.AST

    def __str__(self) -> str:
        position = f"{self.source.path}:{self.before.lineno}:{self.before.col_offset + 1}"
        return f"{position}: {ast.unparse(self.before)}  ->  {ast.unparse(self.after)}"

    def install(self) -> None:
        """Apply the mutation to the file's syntax tree and loaded functions. This cannot be undone."""
        _Replacement(self).visit(self.source.tree)
        self.source.install()


@dataclass
class _Replacement(ast.NodeTransformer):
    mutant: Mutant

    def visit(self, node: ast.AST) -> ast.AST:
        """Return the syntax tree with the mutant's original node (`before`) replaced by the changed one (`after`)."""
        return self.mutant.after if node is self.mutant.before else self.generic_visit(node)


def _copy_with[Node: ast.AST](node: Node, **fields: object) -> Node:
    """Return a shallow copy of a syntax node in which some fields are replaced."""
    changed = copy.copy(node)
    vars(changed).update(fields)
    return changed


def _comparison_changes(node: ast.Compare) -> Changes:
    """Yield the mutations of a comparison with their kinds: ``<`` becomes ``>=`` (negation) or ``<=`` (boundary)."""
    for kind, replacements in (("negation", NEGATIONS), ("boundary", BOUNDARIES)):
        for index, operator in enumerate(node.ops):
            if replacement := replacements.get(type(operator)):
                yield kind, _copy_with(node, ops=[*node.ops[:index], replacement(), *node.ops[index + 1 :]])


def _operation_changes(node: ast.AST) -> Changes:
    """Yield the mutations of an operation with their kinds: another operator, a dropped operand, or a negation."""
    if isinstance(node, ast.BoolOp | ast.BinOp | ast.AugAssign) and type(node.op) in OPPOSITE_OPERATORS:
        yield "operator", _copy_with(node, op=OPPOSITE_OPERATORS[type(node.op)]())
    match node:
        case ast.Compare():
            yield from _comparison_changes(node)
        case ast.BoolOp(values=operands):
            for dropped in operands:
                rest = [operand for operand in operands if operand is not dropped]
                yield "dropped operand", _copy_with(node, values=rest) if len(rest) > 1 else rest[0]
        case ast.BinOp(op=ast.BitAnd() | ast.BitOr()):
            yield "dropped operand", node.left
            yield "dropped operand", node.right
        case ast.UnaryOp(op=ast.Not() | ast.Invert()):
            yield "negation", node.operand


def _value_changes(node: ast.AST) -> Changes:
    """Yield the mutations of a constant or a name with their kinds, such as 2 for 1, or ``max`` for ``min``."""
    match node:
        case ast.Constant(value=bool(truth)):
            yield "constant", ast.Constant(not truth)
        case ast.Constant(value=int(number)):
            yield "constant", ast.Constant(number + 1)
        case ast.Name(id=name, ctx=ast.Load()) if name in OPPOSITE_FUNCTIONS:
            yield "opposite", _copy_with(node, id=OPPOSITE_FUNCTIONS[name])
        case ast.Attribute(attr=name, ctx=ast.Load()):
            prefix, separator, last_word = name.rpartition("_")
            if last_word in OPPOSITE_TIMES:  # such as `heal_begin` for `heal_end`
                yield "opposite", _copy_with(node, attr=prefix + separator + OPPOSITE_TIMES[last_word])
            elif opposite := OPPOSITE_FUNCTIONS.get(name) or OPPOSITE_LEVELS.get(name):
                yield "opposite", _copy_with(node, attr=opposite)


def _flow_changes(node: ast.AST, parent: ast.AST | None) -> Changes:
    """Yield the mutations of control flow with their kinds: a dropped statement, ``if … and False``, or a loop that
    ends early."""
    if isinstance(node, ast.Continue):
        yield "only the first", ast.Break()
    elif isinstance(node, ast.Expr | ast.Raise | ast.Break):
        yield "dropped statement", ast.Pass()
    elif isinstance(parent, ast.If | ast.IfExp) and node is parent.test:
        yield "dropped branch", ast.BoolOp(ast.And(), [parent.test, ast.Constant(False)])
    elif isinstance(parent, ast.For | ast.comprehension) and node is parent.iter:
        as_list = ast.List([ast.Starred(parent.iter, ast.Load())], ast.Load())
        yield "only the first", ast.Subscript(as_list, ast.Slice(upper=ast.Constant(1)), ast.Load())  # [*items][:1]


def _mutable_nodes(
    node: ast.AST, parent: ast.AST | None = None
) -> Iterator[tuple[ast.expr | ast.stmt, ast.AST | None]]:
    """Yield (node, parent) for a statement and each expression in it that may be mutated.

    Nested statements, annotations, assertions and ``strict=`` arguments are skipped.
    """
    if isinstance(node, ast.Assert) or (isinstance(node, ast.keyword) and node.arg == "strict"):
        return
    if isinstance(node, ast.expr | ast.stmt):
        yield node, parent
    annotations = (getattr(node, "annotation", None), getattr(node, "returns", None))
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.stmt) and child not in annotations:
            yield from _mutable_nodes(child, node)


def _fault_verifying_functions(tree: ast.Module) -> set[str]:
    """Return the names of a file's functions that verify that a fault took effect, and of their helpers in the file."""
    functions = dict(functions_in(tree))  # by qualified name, such as "Class.method"
    names = [name for name in functions if FAULT_VERIFIER_NAME.search(name)]  # such as `prove` or `_check_healed`
    for caller in names:  # the list grows, so indirect callees are visited too
        # The caller's plain names (`id`) and attribute names (`attr`).
        used = {getattr(node, "id", None) or getattr(node, "attr", None) for node in ast.walk(functions[caller])}
        names.extend([name for name, function in functions.items() if function.name in used and name not in names])
    return set(names)


def mutants_of(source: Source) -> Iterator[Mutant]:
    """Yield every mutant of a file's functions; in `nemesis/`, only of those that verify that a fault took effect."""
    # None stands for all functions.
    only_functions = _fault_verifying_functions(source.tree) if source.path.startswith("nemesis/") else None
    for place, statement in source.statements():
        if only_functions is not None and place.function not in only_functions:
            continue
        for node, parent in _mutable_nodes(statement):
            for kind, replacement in (*_operation_changes(node), *_value_changes(node), *_flow_changes(node, parent)):
                yield Mutant(source, place, kind, node, replacement)
