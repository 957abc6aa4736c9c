"""Whatever the lab has done in an operator's place is a warning that names the node."""

import pytest

from checkers.facts.facts import gather
from checkers.facts.faults.operator_actions import Action, operator_actions
from checkers.judging.judgement import judge
from checkers.results.result_warnings import WarningKind
from tests.unit.checkers.raft import A, B, RaftStory


def operator_warnings_of(history):
    return [warning for warning in judge(history).remarks if warning.kind is WarningKind.OPERATOR]


def healed(evidence, kind="disk", **meta):
    story = RaftStory(**meta).tell("0>s(a) 0<s(a)@0").fault("f", kind, targets=[A, B])
    story.fault("f", kind, "heal", targets=[A, B])
    story.events[-1].value["evidence"] = evidence
    return story.history()


@pytest.mark.parametrize("action", Action)
def test_each_recorded_action_is_a_remark_with_its_node(action):
    story = RaftStory().tell("0>s(a) 0<s(a)@0")
    story.add("lab", "info", "operator-action", {"action": action.value, "nodes": [B]})
    (warning,) = operator_warnings_of(story.history())
    assert B in warning.text
    assert B not in warning.general_text


@pytest.mark.parametrize(
    ("evidence", "supervised", "actions"),
    [
        ({"gave_up": []}, [], []),
        ({"gave_up": [A], A: {"port": "answers"}}, [A], [(Action.RESTARTED, (A,))]),
        ({"gave_up": [A, B], "restarted": [B]}, [], [(Action.RESTARTED, (B,))]),
        ({"exited": [A, B]}, [A], [(Action.STARTED, (B,))]),
    ],
)
def test_a_healing_that_needed_a_start_is_an_action(evidence, supervised, actions):
    history = healed(evidence, supervised=supervised)
    assert [(done.action, done.nodes) for done in operator_actions(gather(history))] == actions
    assert len(operator_warnings_of(history)) == len(actions)


@pytest.mark.parametrize(("kind", "texts"), [("destroy", ["It was added again."]), ("kill", [])])
def test_operated_faults_of_a_system_file_are_remarks_if_they_occur(kind, texts):
    history = healed({}, kind, claims={"by": "mine.py", "operated_faults": {"destroy": "It was added again."}})
    assert [warning.text for warning in operator_warnings_of(history)] == texts
