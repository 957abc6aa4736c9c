"""The advice after broken transactions is given only where a request can have arrived late."""

import pytest

from checkers.declarations.remedy import Remedy
from checkers.explanation.remedy_command import command_with
from checkers.history.meta import Meta, Started
from checkers.judging.judgement import judge
from tests.unit.checkers.story import NODES
from tests.unit.checkers.transaction_stories import Transactions

HOLD = ("hold", {"effects": ["degrades-network"], "evidence": {"abandoned": 3}})
CUT_OF_CLIENTS = ("partition", {"cut": [["client-1", node] for node in NODES]})
CUT_OF_NODES = ("partition", {"cut": [NODES]})


def verdict_after(faults, f, stored, tcp="fast-heal"):
    story = Transactions()
    story.events[0].value.update(tcp=tcp, clients=["client-1"], started={"command": "lab run mine.toml"})
    story.events[0].value["claims"]["to_be_atomic"] = {"--client": "java"}
    for number, (kind, members) in enumerate(faults):
        for action in ("inject", "heal"):
            story.fault(f"f{number}", kind, action, targets=NODES[:1] if kind == "kill" else ["client-1"])
            story.events[-1].value.update(members)
    return judge(story.of("cd", f=f).ends_with(stored).history())


@pytest.mark.parametrize(("f", "stored"), [("send", "abd"), ("rollback", "abc")], ids=["torn", "aborted and read"])
@pytest.mark.parametrize(
    ("faults", "tcp", "is_advised"),
    [
        ([HOLD], "fast-heal", True),
        ([CUT_OF_CLIENTS], "linux", True),
        ([CUT_OF_CLIENTS], "fast-heal", False),
        ([CUT_OF_NODES], "linux", False),
        ([HOLD, ("kill", {})], "fast-heal", False),
        ([], "linux", False),
    ],
)
def test_the_advice_needs_late_requests_and_no_other_possible_cause(f, stored, faults, tcp, is_advised):
    verdict = verdict_after(faults, f, stored, tcp)
    assert verdict.valid.word == "invalid"
    assert list(verdict.advice) == ["lab run mine.toml --client java --seed 7"] * is_advised


def test_a_torn_transaction_is_the_cause_of_its_lost_message():
    verdict = verdict_after([HOLD], "send", "abd")
    assert [cause.name for cause in verdict.summary.causes] == ["torn-transaction"]
    assert "The requests of 3 connections were held" in " ".join(verdict.told)


@pytest.mark.parametrize("typed", ["--client python --version=3.9.1", "--version 3.9.1", ""])
def test_an_advised_option_replaces_the_typed_one(typed):
    meta = Meta(started=Started(command=f"lab run {typed} mine.toml"))
    advised = command_with(meta, Remedy(version="4.1.0", client="java"), None)
    assert advised == "lab run mine.toml --version 4.1.0 --client java"
