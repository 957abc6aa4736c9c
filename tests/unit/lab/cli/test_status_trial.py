"""When `lab try` tests the send status in a second trial, and what that trial does to the verdict."""

import asyncio
import contextlib
import itertools
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from checkers.programs.observations import Exit, FaultsEnd, Obstacle
from checkers.programs.recording import fault_observation
from checkers.programs.result import NOT_TRIED
from lab.apps.background.trial import checked_trial
from lab.apps.program_faults.fault_names import (
    FOLLOWERS_AWAY,
    FURTHER_FAILOVER,
    LONE_LEADER,
    PRODUCER_CRASH,
    PRODUCER_CUT,
)
from lab.apps.program_faults.played_faults import PlayedFaults
from lab.apps.program_faults.weak_answers import provoke_weak_answers
from lab.apps.programs.trial_result import Application, TrialResult
from lab.cli.status_trial import combined, producer_alone
from lab.cli.trial_plan import planned_trial
from lab.stages.checking.options import RunOptions
from lab.systems.registry import driver_of
from tests.unit.checkers.programs.recordings import fault, ns, produced, recording

SYNC = ("brokerRole=SYNC_MASTER",)


def status_plan(options, event=None, **demands):
    return planned_trial(None, options, Application(("true",), "(.+)", "t", **demands), event)[2].status_plan


@pytest.mark.parametrize(
    ("options", "demands"),
    [
        (RunOptions(), {}),
        (RunOptions(settings=("load.queues=2",)), {"consumers": [("true",)], "handled": "(.+)"}),
        (RunOptions(settings=SYNC), {"once": ("stored",)}),
    ],
)
def test_a_trial_without_weak_answers_is_followed_by_one_with_them(options, demands):
    second = status_plan(options, **demands)
    plan = checked_trial(second.tables, second.source, Application(("true",), "(.+)", "t"))[1]
    assert driver_of(plan).claims(plan).weak_answer_s
    assert [step.id for step in plan.fault] == [*FURTHER_FAILOVER, PRODUCER_CUT, PRODUCER_CRASH]


@pytest.mark.parametrize(
    ("options", "event"),
    [
        (RunOptions(settings=SYNC), None),
        (RunOptions(mode="dledger"), None),
        (RunOptions(settings=("brokerRole=ASYNC_MASTER",)), None),
        (RunOptions(), "kill-leader"),
    ],
)
def test_no_second_trial_repeats_the_first_or_replaces_what_the_user_has_chosen(options, event):
    assert status_plan(options, event) is None


def test_the_second_trial_allows_duplicates():
    assert producer_alone(Application(("true",), "(.+)", "t", once=("stored",))).once == ()


AWAY, KILL = (fault_observation(fault(2, 3, name)) for name in (FOLLOWERS_AWAY, LONE_LEADER))


def ended(code):
    exit_ = Exit(t_ns=ns(4), program="producer", code=code, is_own=True)
    return [*produced("ab"), exit_, FaultsEnd(t_ns=ns(4), producer="producer")]


@pytest.mark.parametrize(
    ("verdict", "seen", "expected", "is_tried"),
    [
        ("valid", [AWAY, KILL], "valid", True),
        ("invalid", [AWAY, KILL], "invalid", True),
        ("invalid", [AWAY, *ended(0)], "invalid", True),
        ("unknown", [AWAY, KILL], "unknown", True),
        ("unknown", [AWAY, *ended(1)], "unknown", True),
        ("unknown", [Obstacle(t_ns=1, text="Ctrl-C", is_interruption=True)], "unknown", True),
        ("unknown", [], "valid", False),
        ("unknown", [fault_observation(fault(2, 3, PRODUCER_CUT))], "unknown", True),
        ("unknown", [AWAY, *ended(0)], "valid", False),
    ],
)
def test_only_a_producer_without_further_work_keeps_its_pass_untested(verdict, seen, expected, is_tried):
    result = combined(TrialResult("valid", ""), TrialResult(verdict, "", recording=recording(*seen)))
    assert (result.verdict, [one.kind for one in result.findings]) == (expected, [] if is_tried else [NOT_TRIED])


@pytest.mark.parametrize("catches_up", [False, True])
def test_a_follower_that_stays_behind_leaves_the_status_unproven(catches_up):
    played = AsyncMock(_failures=[], _clock=Mock(stopped=asyncio.Event()), _own_nodes=Mock())
    played._aimed = {FOLLOWERS_AWAY: Mock(kills_programs=False)}
    played._service.await_replicas.return_value = catches_up
    begins = asyncio.run(PlayedFaults._may_begin(played, Mock(id=FOLLOWERS_AWAY)))
    assert (begins, len(played._failures)) == (catches_up, not catches_up)


class LoneLeader:
    """A leader whose log grows at one moment, with the clock by which the lab waits for that."""

    def __init__(self, message_at_s):
        self.message_at_s = message_at_s
        self.now_s = 0.0
        self.answered_at_once = ()

    def now(self):
        return ns(self.now_s)

    async def sleep_unless_stopped(self, seconds):
        self.now_s += seconds
        return True

    async def ask(self, node):
        return {"broker-a": SimpleNamespace(end=int(self.now_s >= self.message_at_s))}

    @contextlib.asynccontextmanager
    async def answering_at_once(self, node):
        since_s = self.now_s
        yield
        self.answered_at_once = (since_s, self.now_s)


@pytest.mark.parametrize(
    ("pause_s", "message_at_s", "is_met"), [(0.1, 0.2, True), (0.1, 30, True), (60, 70, True), (0.1, 70, False)]
)
def test_a_lone_leader_that_gets_no_message_has_tested_nothing(pause_s, message_at_s, is_met):
    leader = LoneLeader(message_at_s)
    cluster = SimpleNamespace(system=SimpleNamespace(abilities=leader), roles=leader)
    times_ns = list(itertools.accumulate([ns(pause_s)] * 3))
    failure = asyncio.run(provoke_weak_answers(cluster, "broker-a-0", times_ns, leader))
    since_s, until_s = leader.answered_at_once
    assert (not failure, since_s < message_at_s < until_s) == (is_met, is_met)
