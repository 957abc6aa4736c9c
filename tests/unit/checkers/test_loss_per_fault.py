"""loss-per-fault in the report. Which fault a loss belongs to is in tests/scripts/checks."""

from pathlib import Path

from checkers.judging.judgement import judge
from checkers.report.terminal import render_text
from tests.unit.checkers.files import SIZE, dump
from tests.unit.checkers.raft import THREE, A, B, RaftStory
from tests.unit.checkers.story import MS


def two_faults(folder: Path, *, logged: bool = True) -> RaftStory:
    """A leads term 1 and is cut off; B leads term 2 meanwhile, A goes on acknowledging b and c; later a follower dies
    and term 3 comes, which has cut nothing of theirs."""
    story = RaftStory().at(1).tell("0>s(a) 0<s(a)@0")
    story.at(2).fault("cut", "partition", targets=[A])
    story.at(3)
    story.lead(B, 2).at(3).tell("1>s(x) 1<s(x)@1")
    story.lead(A, 1).at(3.5).tell("2>s(b) 2<s(b)@1 2>s(c) 2<s(c)@2")
    story.at(4).fault("cut", "partition", "heal", targets=[A])
    story.at(6).fault("kill", "kill", targets=[A])
    story.lead(B, 3).at(7).tell("3>s(y) 3<s(y)@2")
    story.at(8).fault("kill", "kill", "heal", targets=[A])
    story.at(9).drain("[a,x,y]", finish=False)
    if logged:
        table = [[1, A, 0], [2, B, SIZE], [3, B, 2 * SIZE]]
        for node in THREE:
            story.now += MS
            dump(story, folder, node, "0:t1:a 1:t2:x 2:t3:y", commit=3, epochs=table)
    story.finish()
    return story


def test_the_report_tells_which_change_of_leader_cost_what(tmp_path: Path) -> None:
    text = render_text(judge(two_faults(tmp_path).history(), tmp_path))
    assert "Messages lost by changes of leader" in text
    assert "broker-a     2  3.00–3.00 s  partition one     2" in text
