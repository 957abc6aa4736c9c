"""For `lab try`: makes a leader without followers give the user's producer a status such as FLUSH_SLAVE_TIMEOUT.

The leader is killed afterwards. Such a "weak answer" is no acknowledgement, and client libraries raise no error for it.
A leader usually sends it later than a client's timeout ends, so the lab has it answer at once.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from checkers.programs.standstill import RESUME_MIN_S
from lab.load.workloads.load_clock import LoadClock
from lab.stages.tested_cluster.testcluster import TestCluster

POLL_S: Final = 0.1
ANSWERING_S: Final = 2.0
"""The leader goes on for so long after it has stored the first message, so that its answers reach the producer."""


async def provoke_weak_answers(
    cluster: TestCluster, leader: str, acknowledged_ns: Sequence[int], clock: LoadClock
) -> str:
    """Wait until a leader without followers has stored and answered a further message.

    Return why the fault tests nothing if no message came, and otherwise an empty string. The producer gets its longest
    pause so far (``acknowledged_ns`` are the times of its keys), and the usual time to resume. Raises InjectorError.
    """
    answering_at_once = cluster.system.abilities.answering_at_once
    assert answering_at_once is not None, "a system that claims weak answers has this ability"
    pause_s = max((later - earlier for earlier, later in pairwise(acknowledged_ns)), default=0) / 1e9
    limit_s = pause_s + RESUME_MIN_S
    deadline_ns = clock.now() + round(limit_s * 1e9)
    ends: set[int | None] = set()
    async with answering_at_once(leader):
        while True:
            ends.update(view.end for view in (await cluster.roles.ask(leader) or {}).values())
            if len(ends) > 1:
                await clock.sleep_unless_stopped(ANSWERING_S)
                return ""
            if clock.now() >= deadline_ns:
                return (
                    f"the send status was not tested: {leader} got no message in the {limit_s:.0f} s without its "
                    "followers. Let the producer keep sending, also after a send has failed"
                )
            if not await clock.sleep_unless_stopped(POLL_S):
                return ""  # the trial ends for a reason of its own
