"""acknowledgement-levels-hold: what each level of acknowledgement promises, in words. Its findings are in
tests/scripts/checks."""

import pytest

from checkers.checks.messages.level_promises import (
    LOCAL,
    REPLICATED,
    Level,
    level_promise_text,
)
from checkers.history.meta import GroupMeta
from tests.unit.checkers.raft import THREE


@pytest.mark.parametrize("kind", [REPLICATED, LOCAL])
def test_a_level_without_fsync_is_called_weaker(kind: str) -> None:
    meta = GroupMeta(nodes=["a", "b", "c"], copies=2)
    assert "weaker" in level_promise_text(Level(kind, False), meta, "majority")
    assert "weaker" not in level_promise_text(Level(kind, True), meta, "majority")


@pytest.mark.parametrize(
    ("level", "meta", "elects", "text_part"),
    [
        (Level("replicated", True), GroupMeta(nodes=THREE, copies=2), "majority", "pauses, partitions and power loss"),
        (Level("replicated", True), GroupMeta(nodes=THREE, copies=3), "majority", "the loss of 1 of their disks"),
        (Level("replicated", False), GroupMeta(nodes=THREE, copies=2), "majority", "power loss counts"),
        (Level("replicated", False), GroupMeta(nodes=THREE, copies=2), "by-hand", "if one of them is promoted"),
        (Level("local", False), GroupMeta(nodes=THREE), "by-hand", "nobody else takes over"),
        (Level("local", False), GroupMeta(nodes=THREE, unclean=True), "in-sync", "nothing"),
        (Level("replicated", True), GroupMeta(nodes=THREE, copies=2, unclean=True), "in-sync", "down at once"),
        (Level("accepted", False), GroupMeta(nodes=THREE), "majority", "nothing"),
    ],
)  # fmt: skip
def test_each_promise_in_words(level: Level, meta: GroupMeta, elects: str, text_part: str) -> None:
    assert text_part in level_promise_text(level, meta, elects)
