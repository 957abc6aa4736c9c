"""An exit that a user's fault excuses is named in the result. The findings are in tests/scripts/checks."""

import pytest

from checkers.judging.judgement import judge
from checkers.results.result_warnings import WarningKind
from tests.unit.checkers.phrases import Teller
from tests.unit.checkers.story import Story


@pytest.mark.parametrize(("step", "count"), [("lab node-exit node=broker-a-0 expected=false", 1), ("wait 1 s", 0)])
def test_an_exit_during_the_fault_is_a_remark(step, count, tmp_path):
    teller = Teller(Story(), tmp_path)
    teller.tell('c0 sends a: SEND_OK at 0; inject mine.py broker-a-0 effects=["user-defined"]; wait 1 s')
    teller.tell(f"{step}; heal mine.py; drain: a@0")
    verdict = judge(teller.story.history())
    assert verdict
    assert sum(one.kind is WarningKind.CAVEAT and "broker-a-0" in one.text for one in verdict.remarks) == count


def test_a_fault_that_forbids_exits_is_not_advised_to_forbid_them(tmp_path):
    teller = Teller(Story(), tmp_path)
    strict = 'effects=["user-defined"] evidence={"broker-a-0":{"may_exit":false}}'
    teller.tell(f"c0 sends a: SEND_OK at 0; inject mine.py broker-a-0 {strict}; wait 1 s")
    teller.tell("lab node-exit node=broker-a-0 signal=SIGTERM expected=false; heal mine.py; drain: a@0")
    [warning] = [one for one in judge(teller.story.history()).remarks if "broker-a-0 exited" in one.text]
    assert "targets_may_exit" not in warning.text
