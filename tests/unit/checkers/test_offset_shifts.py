"""A defect that misplaces messages explains only the findings about those messages and positions."""

from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest

from checkers.check_names import CheckCode
from checkers.explanation.offset_shifts import OffsetShifts
from checkers.facts.facts import gather
from checkers.facts.replica_dumps import Replicas
from checkers.node_logs.traces import NEVER_HANDLED, LossTrace, Recognized
from checkers.verdict import Anomaly, Severity
from tests.unit.checkers.story import QUEUE, Story


@pytest.mark.parametrize("row", [0, 1, 2])
@pytest.mark.parametrize(
    ("finding", "cause", "overwritten"),
    [
        ("cross-queue", "", [range(1, 2)]),
        ("int-nonmonotonic-poll", "", [range(1, 2)]),
        ("inconsistent-offsets", "position-reused", []),
    ],
)
def test_an_overwritten_record_or_a_reused_position_explains_only_its_own_findings(finding, cause, overwritten, row):
    facts = gather(Story().tell("0>s(a) 0<s(a)@0 0>s(b) 0<s(b)@1 0>s(c) 0<s(c)@2").drain("[a,b,c]").history())
    dump = SimpleNamespace(value=facts.history.sends.value[:3], offset=np.arange(3))
    facts = replace(facts, replicas=Replicas((dump,), {facts.group_of(0): (dump,)}, ()))
    value = facts.history.values[dump.value[row]]
    violation = Anomaly(finding, Severity.VIOLATION, "", scope=QUEUE, values=(value,), offsets=(row,))
    trace = LossTrace(outcome=NEVER_HANDLED, cause=cause, first_sent=0, last_ack=0, rows=[1])
    shifts = OffsetShifts(facts, [(trace, [Recognized("known", (), overwritten=overwritten)])])
    assert shifts.explain(CheckCode.READ_AS_WRITTEN, violation) is (row == 1)
