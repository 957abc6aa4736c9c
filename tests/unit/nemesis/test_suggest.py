"""Guesses: the words of the trade before spelling, and never more harm than was asked for."""

import pytest

from nemesis.catalogue import CatalogueError, parse
from nemesis.parsing.suggest import SYNONYMS, suggestion
from nemesis.targets import WORDS
from nemesis.vocabulary import all_kinds


def said(text: str) -> str:
    with pytest.raises(CatalogueError) as caught:
        parse(text).check_names(("broker-a-0", "broker-a-1"), ("broker-a",))
    return str(caught.value)


@pytest.mark.parametrize(
    ("asked", "meant"),
    [
        ("restart", "kill"),
        ("crash:master", "kill"),
        ("stop:leader", "pause"),
        ("freeze", "pause"),
        ("netsplit", "partition"),
        ("wipe:slave", "destroy"),
        ("kill:primary", "master"),
        ("kill:replicas", "slaves"),
        ("pause:broker-a/secondary", "slave"),
        ("kill:nameservers", "namesrvs"),
        ("partition:isolate-primary", "isolate-master"),
        ("Kill", "kill"),
        ("ｋｉｌｌ", "kill"),
        ("destory", "destroy"),
        ("kill:primaries", "masters"),
        ("kill leader", "kill:leader"),
        ("kill = leader", "kill:leader"),
        ("isolate:leader", "partition:isolate-leader"),
        ("isolate:primary", "partition:isolate-master"),
        ("isolate-leader,clients=split", "partition:isolate-leader,clients=split"),
        ("halves", "partition:halves"),
    ],
)
def test_what_others_call_it_is_understood(asked: str, meant: str) -> None:
    assert f"did you mean {meant}?" in said(asked)


@pytest.mark.parametrize("asked", ["kick", "fill", "move", "store", "destiny", "kill:al", "kill:mayor", "dusk:master"])
def test_nothing_grave_is_guessed(asked: str) -> None:
    """A word that merely looks like `kill`, `destroy`, `remove` or `all` leads to none of them."""
    words = said(asked)
    assert not any(f"did you mean {grave}?" in words for grave in ("kill", "destroy", "remove", "all", "majority"))


def test_whom_is_not_what() -> None:
    assert "say what happens, too, for example pause:leader" in said("leader")
    assert "did you mean isolate:broker-a-1?" in said("partition:isolate-broker-a-1")


def test_synonyms_lead_to_words_that_there_are() -> None:
    """And none of them is a word of ours, which it would hide."""
    ours = {*WORDS, *(kind.word for kind in all_kinds())}
    assert {meant for words in SYNONYMS.values() for meant in words} <= ours
    assert ours.isdisjoint(SYNONYMS)


def test_nothing_near_is_nothing() -> None:
    assert suggestion("xyzzy", ["kill", "pause"]) is None
    assert suggestion("", ["kill"]) is None
