"""The fault and the check that lab/extending.md shows work as they are printed."""

import re
import sys
from pathlib import Path
from types import ModuleType

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import gather
from nemesis import catalogue, vocabulary
from nemesis.fault import Verified
from nemesis.flaws import HEALINGS, INJECTIONS
from tests.unit.checkers.story import Story
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import run

TEXT = (Path(__file__).parents[2] / "lab/extending.md").read_text()


def example_module(heading):
    """Return a module made of the first block of Python below a heading."""
    source = re.search(rf"## {heading}\n.*?```python\n(.*?)```", TEXT, re.DOTALL)[1]
    module = ModuleType("example")
    exec(source, vars(module))
    return module


def test_the_fault_is_proven_only_if_its_injectors_work(monkeypatch):
    monkeypatch.setitem(sys.modules, "nemesis.processes.halt", example_module("A fault"))
    monkeypatch.setitem(vocabulary.MODULES, "halt", "nemesis.processes.halt")
    monkeypatch.setattr(catalogue, "KINDS", (*catalogue.KINDS, "halt"))

    def proofs(flaws):
        return [record.verified for record in run(FakeWorld(), "halt:leader", flaws)]

    try:
        assert proofs(()) == [Verified.TRUE, Verified.TRUE]
        assert proofs(HEALINGS) == [Verified.TRUE, Verified.FALSE]
        assert proofs(INJECTIONS)[0] is Verified.FALSE
    finally:
        vocabulary.declared_kind.cache_clear()


def test_the_check_finds_a_slow_healing_and_doubts_a_missing_one(monkeypatch):
    monkeypatch.setattr(CheckCode, "HEALINGS_ARE_QUICK", "C99", raising=False)
    checker = example_module("A check").CHECKER

    def result(story):
        return checker.check(gather(story.history(), None)).valid.word

    assert result(Story().fault("f1", "kill").fault("f1", "kill", "heal", lasts=61)) == "invalid"
    assert result(Story().fault("f1", "kill").fault("f1", "kill", "heal", lasts=59)) == "valid"
    assert result(Story().fault("f1", "kill")) == "unknown"
