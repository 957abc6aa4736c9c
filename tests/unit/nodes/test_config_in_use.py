"""Every setting with an effect and every planted flaw is read by some code of the nodes."""

import ast
import dataclasses
from pathlib import Path

import pytest

from nodes.config import BrokerConfig, NamesrvConfig
from nodes.flaws import Flaw
from nodes.namesrv.processor import CHANGEABLE

ROOT = Path(__file__).resolve().parents[3]


def test_changeable_keys_are_effective_keys() -> None:
    assert set(CHANGEABLE) <= {field.metadata["key"] for field in dataclasses.fields(NamesrvConfig)}


@pytest.mark.parametrize(
    ("kind", "folders"),
    [(BrokerConfig, ("nodes/broker", "nodes/replication", "nodes/store")), (NamesrvConfig, ("nodes/namesrv",))],
)
def test_a_key_is_effective_only_if_some_code_reads_it(
    kind: type[BrokerConfig] | type[NamesrvConfig], folders: tuple[str, ...]
) -> None:
    """A key whose attribute no code reads must be listed among the keys without effect."""
    read = {
        node.attr
        for folder in (*folders, "nodes/config")
        for path in sorted((ROOT / folder).rglob("*.py"))
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Load)
    }
    assert {field.name for field in dataclasses.fields(kind)} - read == set()


@pytest.mark.slow
def test_every_flaw_is_planted_somewhere() -> None:
    """If no code read a flaw, a test that plants it would test nothing."""
    planted = {
        node.attr
        for path in sorted((ROOT / "nodes").rglob("*.py"))
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id == "Flaw"
    }
    assert planted == {flaw.name for flaw in Flaw}
