"""Checkers judge files and nothing else: no sockets, no threads, no chance, and none of the other packages."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

import checkers

FORBIDDEN = {"asyncio", "socket", "random", "threading", "subprocess", "secrets", "nodes", "nemesis", "lab"}
MODULES = sorted(Path(checkers.__file__).parent.rglob("*.py"))


@pytest.mark.parametrize("path", MODULES, ids=lambda path: path.name)
def test_a_module_imports_nothing_that_acts(path: Path) -> None:
    imported: set[str] = set()
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            imported.update(alias.name.split(".")[0] for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            imported.add((node.module or "").split(".")[0])
    assert not imported & FORBIDDEN


def test_checks_ask_for_abilities_and_never_for_a_product_or_a_mode() -> None:
    root = Path(checkers.__file__).parent
    files = [root / "judgement.py", root / "run_verdict.py", *root.glob("checks/**/*.py"), *root.glob("facts/*.py")]
    files += [*root.glob("explanation/*.py"), root.parent / "lab" / "generator" / "tolerated_faults.py"]
    question = re.compile(r"""meta\.(mode|system)\b(?!,)|["'](dledger|master-slave|rocketmq)""")
    assert len(files) > 50
    assert [f"{file.name}: {found[0]}" for file in files if (found := question.search(file.read_text()))] == []


@pytest.mark.slow
def test_only_the_translation_of_older_recordings_asks_whether_anything_is_declared() -> None:
    root = Path(checkers.__file__).parents[1]
    question = re.compile(r"""\b(meta|self)\.(declared|described)\b(?!\()|(get\(|\[)"(declared|described)["]""")
    files = [file for package in ("checkers", "lab", "brokerlab") for file in (root / package).rglob("*.py")]
    texts = {file: file.read_text() for file in files}
    for name in (
        "plans/load_table.py",
        "settings/resolved.py",
        "systems/config_parsing/file_reading.py",
        "systems/system_files/system_file.py",
    ):
        file = root / "lab" / name  # their own attribute holds the declarations of settings or of a workload
        texts[file] = texts[file].replace("self.declared", "")
    assert [file.name for file in files if question.search(texts[file])] == ["older_claims.py"]
