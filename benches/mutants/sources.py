"""Loads the source files that `make mutants` mutates, and swaps a mutated function into the running process.

They are the files that decide verdicts.
"""

import ast
import gc
import importlib
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from types import CodeType, FunctionType, ModuleType

PATTERNS = (
    "checkers/checks/**/*.py",
    "checkers/facts/**/*.py",
    "checkers/programs/*.py",
    "checkers/judging/run_verdict.py",
    "lab/stages/draining/drain*.py",
    "lab/stages/tested_cluster/readiness.py",
    "lab/load/workloads/draining.py",
    "nemesis/**/*.py",
)
Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True)
class Place:
    """Identifies a statement by its first line, and not by its number, so that it outlasts edits around it."""

    path: str
    function: str
    first_line: str


@dataclass(frozen=True)
class Source:
    """A source file, with its module and the function objects that were made from it."""

    path: str
    text: str
    tree: ast.Module
    module: ModuleType
    functions: list[FunctionType]

    def statements(self) -> Iterator[tuple[Place, ast.stmt]]:
        """Yield each statement inside the functions of this file."""
        lines = self.text.split("\n")
        for name, function in functions_in(self.tree):
            for node in ast.walk(function):
                if isinstance(node, ast.stmt) and node is not function and not _is_docstring(node):
                    yield Place(self.path, name, lines[node.lineno - 1].strip()), node

    def install(self) -> None:
        """Compile the syntax tree, and swap the new code into the file's loaded functions.

        Reloading the module would miss the functions that other modules have imported by name.
        """
        compiled = compile(ast.fix_missing_locations(self.tree), str(self.module.__file__), "exec", dont_inherit=True)
        codes = {(code.co_qualname, code.co_firstlineno): code for code in _codes_in(compiled)}
        for function in self.functions:
            loaded = function.__code__
            code = codes.get((loaded.co_qualname, loaded.co_firstlineno))
            # Lambdas on one line share a key, and new code must fit the function's existing closure.
            if code is not None and code.co_name != "<lambda>" and code.co_freevars == loaded.co_freevars:
                function.__code__ = code


def functions_in(scope: ast.Module | ast.ClassDef, prefix: str = "") -> Iterator[tuple[str, Function]]:
    """Yield the functions and methods of a module with their qualified names."""
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            yield from functions_in(node, f"{prefix}{node.name}.")
        elif isinstance(node, Function):
            yield prefix + node.name, node


def _is_docstring(statement: ast.stmt) -> bool:
    return isinstance(statement, ast.Expr) and isinstance(statement.value, ast.Constant)


def _codes_in(code: CodeType) -> Iterator[CodeType]:
    """Yield a code object and all those nested in it, such as the code of inner functions."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _codes_in(constant)


def load_sources(patterns: tuple[str, ...]) -> list[Source]:
    """Import the files below the working directory that match one of `patterns`, and return them."""
    paths = {path for pattern in patterns for path in Path().glob(pattern) if not path.name.startswith("__")}
    sources = [_import_source(path) for path in sorted(paths)]
    functions_by_file = _live_functions_by_file()
    return [replace(source, functions=functions_by_file[str(source.module.__file__)]) for source in sources]


def _import_source(path: Path) -> Source:
    """Import and parse a file. Its function objects are not collected yet."""
    module = importlib.import_module(".".join(path.with_suffix("").parts))
    text = path.read_text()
    return Source(path=str(path), text=text, tree=ast.parse(text), module=module, functions=[])


def _live_functions_by_file() -> defaultdict[str, list[FunctionType]]:
    """Return all function objects by source file. Only the garbage collector knows closures and wrapped ones too."""
    functions: defaultdict[str, list[FunctionType]] = defaultdict(list)
    for candidate in gc.get_objects():
        if type(candidate) is FunctionType:
            functions[candidate.__code__.co_filename].append(candidate)
    return functions
