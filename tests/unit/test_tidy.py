"""Rules that ruff and the import contracts cannot express: calls in nodes, sizes of folders, imports of test files."""

import ast
import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGES = ("nodes", "nemesis", "checkers", "lab", "brokerlab", "benches", "tools")
BANNED_IN_NODES = {
    "time.time": "the wall clock comes from nodes.clock",
    "time.sleep": "a node never blocks its loop",
    "random.random": "randomness comes from an injected random.Random",
    "random.choice": "randomness comes from an injected random.Random",
    "os.system": "a node starts no programs",
}
IMPORT_FROM_TESTS = re.compile(r"^ *(?:from|import) (?:tests\b|\.)[^(#\n]*(?:\([^)]*\))?", re.MULTILINE)


def modules(*packages: str) -> Iterator[Path]:
    for package in packages:
        yield from sorted((ROOT / package).rglob("*.py"))


def dotted(node: ast.AST) -> str:
    if isinstance(node, ast.Attribute):
        return f"{dotted(node.value)}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""


def test_nodes_take_time_and_chance_as_arguments() -> None:
    """No node module calls the wall clock, sleeps or draws from the global generator."""
    found = [
        f"{path.relative_to(ROOT)}:{call.lineno}: {dotted(call.func)}: {BANNED_IN_NODES[dotted(call.func)]}"
        for path in modules("nodes")
        for call in ast.walk(ast.parse(path.read_text()))
        if isinstance(call, ast.Call) and dotted(call.func) in BANNED_IN_NODES
    ]
    assert found == []


def test_no_folder_has_more_than_forty_modules() -> None:
    sizes = Counter(str(path.parent.relative_to(ROOT)) for path in modules(*PACKAGES))
    assert {folder: size for folder, size in sizes.items() if size > 40} == {}


def test_no_function_is_a_stub() -> None:
    assert [path for path in modules(*PACKAGES) if "raise NotImplementedError" in path.read_text()] == []


def imported_test_files(source: str, test_files: set[str]) -> set[str]:
    """Return those names of test files that occur in the import statements of a source text."""
    statements = " ".join(IMPORT_FROM_TESTS.findall(source))
    return test_files.intersection(re.findall(r"\w+", statements))


def test_nothing_imports_a_test_file() -> None:
    """What tests share lives in other modules, so that a change to one test file cannot break another."""
    paths = list(modules("tests"))
    test_files = {path.stem for path in paths if path.name.startswith("test_")}
    found = {
        str(path.relative_to(ROOT)): imported
        for path in paths
        if (imported := imported_test_files(path.read_text(), test_files))
    }
    assert found == {}


def test_each_way_to_import_a_test_file_is_noticed() -> None:
    statements = [
        "from tests.unit.test_one import helper",
        "from tests.unit import (\n    ports,\n    test_one,\n)",
        "    import tests.unit.test_one as one",
        "from .test_one import helper",
    ]
    for statement in statements:
        assert imported_test_files(statement, {"test_one"}) == {"test_one"}


def test_no_package_imports_a_name_lazily_that_one_of_its_modules_has() -> None:
    """The import of that module would replace the name, whenever it happens to come first."""
    clashes = [
        f"{path.relative_to(ROOT)}: {name}"
        for path in modules(*PACKAGES)
        if path.name == "__init__.py"
        for node in ast.parse(path.read_text()).body
        if isinstance(node, ast.ImportFrom) and node.is_lazy
        for name in (alias.asname or alias.name for alias in node.names)
        if (path.parent / f"{name}.py").exists() or (path.parent / name / "__init__.py").exists()
    ]
    assert clashes == []
