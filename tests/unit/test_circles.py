"""Nothing needs what is built on it: no modules import each other in a circle, no C files call each other in one.

Every import counts, wherever it stands. A lazy one, or one under TYPE_CHECKING, keeps a circle from failing at
start, and whoever reads one of its modules still has to know all of them.
"""

import re
from collections.abc import Iterable, Mapping
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import grimp
import pytest

ROOT = Path(__file__).resolve().parents[2]
COMMENT = re.compile(r"/\*.*?\*/", re.DOTALL)
FUNCTION = re.compile(r"^(static )?(?!static)\w[\w ]*[ *](\w+)\([^;{]*\{", re.MULTILINE)


def circle(needs: Mapping[str, Iterable[str]]) -> list[str]:
    """Return the members of a circle, each before one that it needs and the first again at the end; or nothing."""
    try:
        TopologicalSorter(needs).prepare()
    except CycleError as error:
        return list(reversed(error.args[1]))
    return []


def imports(*packages: str) -> dict[str, set[str]]:
    graph = grimp.build_graph(*packages, cache_dir=None)
    return {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}


def calls(folder: Path) -> dict[str, set[str]]:
    """Return for each C file of a folder the others that have a function which it calls."""
    texts = {path.name: COMMENT.sub("", path.read_text()) for path in folder.glob("*.c")}
    homes = {name: file for file, text in texts.items() for static, name in FUNCTION.findall(text) if not static}
    return {
        file: {homes[name] for name in set(re.findall(r"\w+", text)) & homes.keys() if homes[name] != file}
        for file, text in texts.items()
    }


def test_no_modules_import_each_other_in_a_circle() -> None:
    found = imports("nodes", "nemesis", "checkers", "lab", "brokerlab", "benches")
    assert len(found) > 400
    assert circle(found) == []


@pytest.mark.parametrize("folder", ["checkers/core", "checkers/linearizability/core"])
def test_no_c_files_call_each_other_in_a_circle(folder: str) -> None:
    found = calls(ROOT / folder)
    assert any(found.values())
    assert circle(found) == []


@pytest.mark.flaws
def test_a_circle_of_modules_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    package = tmp_path / "planted"
    package.mkdir()
    for name, text in {
        "__init__": "",
        "above": "from planted import order",
        "order": "lazy from planted.customer import Customer",
        "customer": "def orders():\n    from planted.invoice import Invoice",
        "invoice": "from typing import TYPE_CHECKING\nif TYPE_CHECKING:\n    from planted.order import Order",
        "below": "",
    }.items():
        (package / f"{name}.py").write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    found = circle(imports("planted"))
    ring = ["planted.order", "planted.customer", "planted.invoice"] * 2
    start = ring.index(found[0])
    assert found == ring[start : start + 3] + found[:1]


@pytest.mark.flaws
def test_a_circle_of_c_files_is_named(tmp_path: Path) -> None:
    (tmp_path / "state.c").write_text("/* above() */\nint held(const int *s) {\n    return spent(s);\n}\n")
    (tmp_path / "search.c").write_text("int spent(const int *s,\n          int n) {\n    return held(s);\n}\n")
    (tmp_path / "above.c").write_text("static int held(void) { return 1; }\nint above(void) { return spent(0, 1); }\n")
    assert set(circle(calls(tmp_path))) == {"state.c", "search.c"}
