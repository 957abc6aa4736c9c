"""The outages of each stored run agree with a second count, which notices a wrong list."""

from pathlib import Path

import pytest

from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from tests.outage_recount import disagreements

TESTS = Path(__file__).parents[2]
AFTER_HEALING = Path(__file__).parent / "recorded" / "outage-after-healing.jsonl.zst"
STORED = sorted({*TESTS.glob("golden/histories/*/*.jsonl.zst"), *AFTER_HEALING.parent.glob("*.jsonl.zst")})


def judged(path):
    history = load_history(path)
    return history, judge(history, only=["recovery-time"])


@pytest.mark.parametrize("path", STORED, ids=lambda path: path.name)
def test_the_recount_agrees(path):
    history, verdict = judged(path)
    assert list(disagreements(history, verdict.outages, verdict.faults)) == []


def test_the_recount_notices_a_missing_and_an_invented_outage():
    history, verdict = judged(AFTER_HEALING)
    failover, after_healing = verdict.outages
    invented = failover | {"certain": [25.0, 30.0], "down": {"affected": "topic", "silence": [25.0, 30.0]}}
    assert any("38.3" in text for text in disagreements(history, [failover], verdict.faults))
    assert len(list(disagreements(history, [failover, after_healing, invented], verdict.faults))) == 2
