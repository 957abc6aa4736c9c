"""A run's explanation warns of a setting that a restart must not deploy."""

from types import SimpleNamespace

import pytest

from checkers.declarations.claims import Claims
from checkers.explanation.warnings import run_warnings
from checkers.facts.faults.restarts import Roll
from checkers.results.reasons import SentenceKind

ON = {"appendonly": "yes"}


@pytest.mark.parametrize(
    ("rolled", "steps", "advised", "kinds"),
    [
        ({"role.broker.appendonly": "YES"}, ("f1.1",), {}, [SentenceKind.OTHER]),
        (ON, ("f1.1",), ON, [SentenceKind.OTHER]),
        (ON, (), {}, []),
        ({}, ("f1.1",), ON, [SentenceKind.DRAWBACK]),
        ({"appendonly": "no"}, ("f1.1",), {"wait": "1"}, []),
    ],
)
def test_a_roll_or_the_advice_gets_one_warning(rolled, steps, advised, kinds, monkeypatch):
    monkeypatch.setattr(run_warnings, "rolls", lambda _: [Roll(id="f1", settings=rolled, steps=steps)])
    meta = SimpleNamespace(claims=Claims(restart_hazards={"appendonly=yes": "it starts empty"}))
    sentences = run_warnings.restart_hazard_sentences(SimpleNamespace(history=SimpleNamespace(meta=meta)), advised)
    assert [sentence.kind for sentence in sentences] == kinds
