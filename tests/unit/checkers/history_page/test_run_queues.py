"""The section on linearizability of a run's page."""

import re
from pathlib import Path

import msgspec
import numpy as np
import pytest

from checkers.declarations.workload_traits import Traits
from checkers.facts.facts import Facts, gather
from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.report.history_page import run_queues
from tests.typed_commands import typed
from tests.unit.checkers.story import QUEUE, Story

GOLDEN = Path(__file__).parents[3] / "golden/histories"


def facts_of(name: str) -> Facts:
    return gather(load_history(GOLDEN / f"{name}.jsonl.zst"), None)


@pytest.mark.parametrize(
    ("name", "headline"),
    [
        ("valid/raft-failovers", "linearizable"),
        ("valid/promotion-after-two-copies", "divergent reads"),
        ("invalid/promotion-after-one-copy", "lost write"),
    ],
)
def test_a_view_of_some_offsets_has_the_anomaly_of_its_queue(
    monkeypatch: pytest.MonkeyPatch, name: str, headline: str
) -> None:
    monkeypatch.setattr(run_queues, "OPERATIONS_IN_VIEWS", 200)
    queues = run_queues.queue_section(facts_of(name)).queues
    assert {queue.headline for queue in queues} == {headline}
    assert all("those at offsets" in queue.scope and "offsets 0 to" not in queue.scope for queue in queues)


@pytest.mark.slow
def test_offsets_with_gaps_are_no_anomaly() -> None:
    facts = facts_of("valid/raft-failovers")
    history = facts.history
    for table, column in ((history.sends, "offset"), (history.entries, "offset"), (history.ends, "length")):
        offsets = getattr(table, column)
        object.__setattr__(table, column, np.where(offsets < 0, offsets, 1000 + 3 * offsets))
    [queue] = run_queues.queue_section(facts).queues
    assert queue.verdict == "valid"
    assert "gaps" in queue.scope


def test_a_view_has_the_recorded_positions_of_a_log_that_begins_at_one() -> None:
    facts = facts_of("invalid/promotion-after-one-copy")
    before = run_queues.queue_section(facts).queues[0]
    history = facts.history
    for table, column in ((history.sends, "offset"), (history.entries, "offset"), (history.ends, "length")):
        offsets = getattr(table, column)
        object.__setattr__(table, column, np.where(offsets < 0, offsets, offsets + 1))
    after = run_queues.queue_section(gather(history, None)).queues[0]
    offsets = [int(re.findall(r"offset (\d+)", queue.sentence)[0]) for queue in (before, after)]
    assert (after.headline, offsets[1]) == (before.headline, offsets[0] + 1)


def test_a_run_that_may_store_copies_is_not_judged() -> None:
    facts = facts_of("valid/raft-failovers")
    meta = msgspec.structs.replace(facts.history.meta, traits=Traits(in_transactions=True))
    object.__setattr__(facts.history, "meta", meta)
    section = run_queues.queue_section(facts)
    assert not section.queues
    assert "more than once" in section.not_judged


SENT = "0>s(a) 0<s(a)@1 0>s(b) 0<s(b)@5000 0>s(c) 0<s(c)@5003"
RESENDS = {"claims": {"resends": True}}
# events, keys of the meta event, the positions of a final read, and the verdict
LOGS = {
    "gaps": (f"{SENT} 1>end 1<end=5004", {}, [1, 5000, 5003], "valid"),
    "a stale end in a gap": (f"{SENT} 1>end 1<end=5001", {}, [], "invalid"),
    "a loss after a long gap": (SENT, {}, [1, 5003], "invalid"),
    "a lost beginning": (SENT, {}, [5000, 5003], "invalid"),
    "a consumed beginning": (SENT, {"claims": {"consuming_removes": True}}, [5000, 5003], "valid"),
    "positions go back": (f"{SENT} 0>s(d) 0<s(d)@7", {}, [], "invalid"),
    "resends without a copy": (SENT, RESENDS, [1, 5000, 5003], "valid"),
    "resends with a copy": (f"{SENT} 1>poll 1<poll=[5002:c]", RESENDS, [], "valid"),
    "a copy without resends": (f"{SENT} 1>poll 1<poll=[5002:c]", {}, [], "invalid"),
    "transactions": (SENT, {"workload": "transactions"}, [], "unknown"),
}


@pytest.mark.parametrize("name", LOGS)
def test_the_command_and_the_page_agree(name, tmp_path):
    events, meta, final_read, verdict = LOGS[name]
    story = Story(**meta).tell(events)
    messages = {event.offset: event.value for event in story.events if event.offset}
    story.add(9, "invoke", "drain", None, queue=QUEUE)
    story.add(9, "ok", "drain", {QUEUE: [[at, messages[at]] for at in final_read]}, queue=QUEUE, complete=True)
    story.add("lab", "info", "drain-step", {"rule": "D10", "scope": "*", "ok": True})
    path = tmp_path / "history.jsonl"
    path.write_bytes(msgspec.json.Encoder().encode_lines(story.events))
    section = run_queues.queue_section(gather(load_history(path), None))
    done = typed("lab", "check", str(path), "--model", "append-log", "--report", str(tmp_path / "page.html"))
    assert done.code == {"valid": 0, "invalid": 1, "unknown": 3}[verdict], done
    assert [queue.verdict for queue in section.queues] == ([] if verdict == "unknown" else [verdict])
    assert section.not_judged in done.output


def test_the_command_has_the_words_and_the_example_of_the_run(tmp_path):
    story = Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@0").at(70).drain("[b]")
    path = tmp_path / "history.jsonl"
    path.write_bytes(msgspec.json.Encoder().encode_lines(story.events))
    of_run = judge(path).linearizable
    output = typed("lab", "check", str(path), "--model", "append-log").output
    assert of_run.render() in output
    assert of_run.worst.text in output
    assert "clash" not in output
