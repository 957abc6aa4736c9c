"""Which long polls and decisions a strict proxy refuses, on a clock of the test's own."""

import pytest

from nodes.log import EventLog
from nodes.proxy.compatibility import Compatibility
from nodes.proxy.config import ProxyConfig
from nodes.proxy.status import Code, Refusal


def strict(now_s=lambda: 0.0, **settings):
    return Compatibility(ProxyConfig(strict_compatibility=True, **settings), EventLog("proxy"), now_s)


@pytest.mark.parametrize(("asked_s", "deadline_s"), [(1, 3.9), (2, 4.9), (20, 3)])
def test_a_receive_that_has_less_than_five_seconds_is_refused(asked_s, deadline_s):
    with pytest.raises(Refusal) as refused:
        strict().checked_poll_s("g", asked_s, deadline_s)
    assert refused.value.code == Code.ILLEGAL_POLLING_TIME
    assert strict(poll_min_ms=1000).checked_poll_s("g", asked_s, deadline_s) == asked_s


def test_a_long_poll_lasts_from_five_to_twenty_seconds():
    assert [strict().checked_poll_s("g", asked_s, asked_s + 2.9) for asked_s in (3, 7, 30)] == [5, 7, 20]


@pytest.mark.slow
def test_each_send_and_check_back_allows_one_decision_within_thirty_seconds():
    now_s = 0.0
    proxy = strict(lambda: now_s)
    for transaction in ("slow", "asked about", "asked about"):
        proxy.expect_decision(transaction)
    now_s = 29.0
    for _ in range(2):
        proxy.check_decision("asked about", "T")
    for transaction in ("asked about", "of another proxy"):
        with pytest.raises(Refusal):
            proxy.check_decision(transaction, "T")
    now_s = 31.0
    with pytest.raises(Refusal):
        proxy.check_decision("slow", "T")
