"""Every declared kind of fault is listed, and the proofs of its example hold only if the injectors work."""

import importlib
import pkgutil

import pytest

import nemesis
from nemesis import vocabulary
from nemesis.catalogue import effects_of
from nemesis.fault import Verified
from nemesis.flaws import HEALINGS, InjectorFlaw
from nemesis.kind import Kind
from nemesis.vocabulary import all_kinds, declared_kind, kind_of
from tests.unit.nemesis.fake_world import FakeWorld
from tests.unit.nemesis.fault_runs import run

WITHOUT_FAKE_INJECTOR = {
    "block",
    "hold",
    "roll",
    "finalize",
    "add-group",
    "remove-group",
    "alter",
    "deploy",
    "idle",
    "disconnect",
    "command",
}
"""The kinds whose injectors `FakeWorld` lacks. Each has tests of its own."""
EXAMPLES = [kind.example for kind in all_kinds() if kind.word not in WITHOUT_FAKE_INJECTOR]
SKIPPED_HEALINGS = (
    *HEALINGS,
    InjectorFlaw.NO_MEND,
    InjectorFlaw.NO_PLUG,
    InjectorFlaw.NO_DISK_REPAIR,
    InjectorFlaw.NO_RESTORATION,
    InjectorFlaw.NO_CLOCK_REPAIR,
    InjectorFlaw.NO_LIMIT_LIFTED,
)


def test_every_declared_kind_is_listed_with_its_module():
    modules = [importlib.import_module(module.name) for module in pkgutil.walk_packages(nemesis.__path__, "nemesis.")]
    declared = {member for module in modules for member in vars(module).values() if isinstance(member, Kind)}
    assert [kind.word for kind in declared - set(all_kinds())] == [], "add a line to MODULES in nemesis/vocabulary.py"


def test_a_listed_kind_that_its_module_does_not_declare_is_an_error(monkeypatch):
    monkeypatch.setitem(vocabulary.MODULES, "undeclared", "nemesis.processes.process")
    with pytest.raises(LookupError, match="undeclared"):
        declared_kind("undeclared")


@pytest.mark.parametrize("kind", all_kinds(), ids=lambda kind: kind.word)
def test_the_examples_are_of_their_kind(kind):
    examples = (kind.example, *(option.example for option in kind.options))
    assert set(map(kind_of, examples)) == {kind.word}


@pytest.mark.parametrize("example", EXAMPLES)
def test_injection_and_healing_are_proven(example):
    for record in run(FakeWorld(), example):
        assert record.verified is Verified.TRUE, record.evidence


@pytest.mark.flaws
@pytest.mark.parametrize("example", EXAMPLES)
def test_an_injection_that_the_injectors_skip_is_not_proven(example):
    injected, _ = run(FakeWorld(), example, flaws=tuple(InjectorFlaw))
    assert injected.verified is Verified.FALSE


@pytest.mark.flaws
@pytest.mark.parametrize("example", [example for example in EXAMPLES if not effects_of(example).permanent])
def test_a_healing_that_the_injectors_skip_is_not_proven(example):
    injected, healed = run(FakeWorld(), example, flaws=SKIPPED_HEALINGS)
    assert (injected.verified, healed.verified) == (Verified.TRUE, Verified.FALSE)
