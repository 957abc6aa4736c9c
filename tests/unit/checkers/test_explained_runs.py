"""The explanations of recorded and of overloaded runs, and the commands that are given as advice."""

import json
import shlex
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner

from checkers.declarations.remedy import Remedy
from checkers.explanation.remedy_command import command_with
from checkers.facts.facts import gather
from checkers.facts.machine.overload import Bottleneck, shortfall_of, shortfall_text
from checkers.history.meta import Meta, Started
from checkers.judging.judgement import judge
from lab.cli.main import main
from tests.unit.checkers.raft import RaftStory
from tests.unit.checkers.story import MS, NODES, QUEUE, Story

RECORDINGS = Path(__file__).parents[2] / "released/recordings"


@pytest.mark.parametrize("name", ["valid", "invalid", "unknown"])
def test_only_a_valid_run_has_passed(name: str) -> None:
    """On recordings of real clusters: one that kept all, one that lost messages, one whose faults had no effect."""
    done = CliRunner().invoke(main, ["check", str(RECORDINGS / name), "--json"])
    result = json.loads(done.stdout)
    assert result["verdict"] == name
    assert result["passed"] is (name == "valid")
    assert (result["lost"] > 0) is (name == "invalid")
    assert result["why"]


def loaded(managed: int, *, fault: float | None = None, **meta: Any) -> Story:
    """Ten seconds in which so many sends a second were issued, though a hundred were asked for."""
    story = Story(**{"rate": 100.0, **meta})
    for number in range(10 * managed):
        if fault is not None and number == fault * managed:
            story.at(fault).fault("f", "kill", targets=[NODES[1]], lasts=0)
        story.now = number * 1000 * MS // managed
        story.add(number, "invoke", "send", f"r/0/{number}", queue=QUEUE)
        answer = {"offset": number, "status": "SEND_OK", "ack": "local"}
        story.add(number, "ok", "send", f"r/0/{number}", queue=QUEUE, **answer)
    story.at(10).phase("load-end")
    return story


@pytest.mark.parametrize(("answer_ms", "text"), [(2, ""), (900, "asked for 100 sends/s, managed 2")])
def test_sends_without_an_answer_are_no_overload_if_the_others_are_quick(answer_ms: int, text: str) -> None:
    story = Story(rate=100.0)
    for second in range(20):
        story.at(second).tell(f"{2 * second}>s(a{second}) {2 * second + 1}>s(b{second})")
        story.at(second + answer_ms / 1000).tell(f"{2 * second}<s(a{second})@{second} {2 * second + 1}?s(b{second})")
    assert shortfall_text(gather(story.history())) == text


def test_sends_that_a_window_has_held_up_are_no_overload() -> None:
    story = loaded(100)
    story.events.pop()
    story.at(14).fault("f", "kill", targets=[NODES[1]], lasts=0)
    window = {"stopped": "fsync", "from": 13_500 * MS, "to": 14_000 * MS, "earlier": [[10_000 * MS, 10_500 * MS]]}
    story.events[-1].value["evidence"] = {"window": window}
    story.at(15).tell("0>s(late) 0<s(late)@1000")
    assert shortfall_of(gather(story.history())) is None


def test_a_load_that_fell_short_before_anything_was_broken_is_told() -> None:
    for story in (loaded(60), loaded(60, fault=5)):
        assert shortfall_text(gather(story.history())) == "asked for 100 sends/s, managed 60"
    assert shortfall_text(gather(loaded(60, workload="log").history())) == "asked for 100 operations/s, managed 60"
    for story in (loaded(95), loaded(60, fault=2), loaded(60, rate=None), loaded(95, workload="log")):
        assert shortfall_text(gather(story.history())) == ""


@pytest.mark.parametrize(
    ("client_cpus", "waiting", "server_cpus", "bottleneck"),
    [
        (0.95, 0.0, 2.0, Bottleneck.CLIENTS),
        (0.3, 0.6, 1.6, Bottleneck.SERVER_CPU),
        (0.1, 0.0, 0.1, None),  # the answers were quick, so nothing shows a limit
        (0.1, 0.8, 0.1, Bottleneck.MACHINE),
    ],
)
def test_the_cpu_times_tell_what_limited_the_load(client_cpus, waiting, server_cpus, bottleneck):
    story = loaded(60, clients=["client-0"])
    for node, cpus in (("client-0", client_cpus), (NODES[0], server_cpus)):
        figures = {"t": [0, 10**10], "cpu_s": [0, 10 * cpus], "delayed_ns": [0, waiting * 10**10]}
        story.add("lab", "info", "node-samples", {"node": node, "incarnation": 1, **figures})
    assert shortfall_of(gather(story.history())).bottleneck is bottleneck


@pytest.mark.parametrize(("rate", "overloaded"), [(5.0, False), (20.0, True)])
def test_a_group_that_hangs_is_not_called_overloaded(rate: float, overloaded: bool) -> None:
    story = RaftStory(rate=rate)
    for number in range(40):
        story.at(number / 5).tell(f"{number}>s({number}) {number}<s({number})@{number}")
    story.tell("50>s(a)").at(14).tell("50xs(a) 51>s(b) 51<s(b)@40").drain("[]")
    sentences = judge(story.events, only=["progress-with-quorum"]).told
    assert any(sentence.startswith("Overloaded") for sentence in sentences) is overloaded
    assert any("stall" in sentence for sentence in sentences)


SYNC = {"brokerRole": "SYNC_MASTER"}


@pytest.mark.parametrize(
    ("typed", "seed", "advised"),
    [
        ("lab run demo", 7, "lab run demo --set brokerRole=SYNC_MASTER --seed 7"),
        ("lab run demo --seed 9", 9, "lab run demo --seed 9 --set brokerRole=SYNC_MASTER"),
        ("lab run demo --seed=9", 9, "lab run demo --seed=9 --set brokerRole=SYNC_MASTER"),
        ("lab run --set=brokerRole=ASYNC_MASTER demo", None, "lab run demo --set brokerRole=SYNC_MASTER"),
        ("lab run --set a=b --set ' brokerRole = X' demo", None, "lab run --set a=b demo --set brokerRole=SYNC_MASTER"),
        ("lab run 'my plan;reboot.toml'", None, "lab run 'my plan;reboot.toml' --set brokerRole=SYNC_MASTER"),
        ("lab replay latest", 7, None),
        ("lab run 'unfinished", 7, None),
        ("rm -rf /", 7, None),
        ("", 7, None),
    ],
)
def test_advice_repeats_what_was_typed(typed: str, seed: int | None, advised: str | None, tmp_path: Path) -> None:
    """With the settings changed; where nothing useful was typed it runs the stored plan, if there is one."""
    meta = Meta(seed=seed, started=Started(command=typed))
    assert command_with(meta, Remedy(SYNC), None) == advised
    assert command_with(meta, Remedy(SYNC), tmp_path) == advised
    folder = tmp_path / "a run"
    folder.mkdir()
    (folder / "plan.toml").touch()
    stored = shlex.join(["lab", "run", str(folder / "plan.toml"), "--set", "brokerRole=SYNC_MASTER"])
    assert command_with(meta, Remedy(SYNC), folder) == (advised or stored)
