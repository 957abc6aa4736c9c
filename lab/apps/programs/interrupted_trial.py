"""Winds up `lab try` after Ctrl-C or SIGTERM, so that the messages sent so far still get a verdict."""

import contextlib
import signal
import time
from collections.abc import Iterator

from checkers.programs.observations import Obstacle
from lab.apps.program_faults.fault_play import FaultPlay
from lab.apps.program_faults.trial_faults import POLL_S
from lab.apps.programs.finishing import RunningFlow, finish_programs_at_once
from lab.apps.programs.program_cluster import ProgramCluster
from lab.errors import LabError
from lab.show import Show
from lab.stages.interruption import INTERRUPTED_DRAIN_S


def finish_interrupted(cluster: ProgramCluster, play: FaultPlay | None, running: RunningFlow, show: Show) -> None:
    """Record the interruption, heal the faults of ``play``, stop the programs and read the topic.

    That ends after `INTERRUPTED_DRAIN_S`, or at a further Ctrl-C. The verdict then says which keys were not looked for.
    """
    text = "the trial was interrupted, so it can show a loss, but cannot pass"
    cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=text, is_interruption=True))
    try:
        with _interrupted_after(INTERRUPTED_DRAIN_S):
            show.line(
                f"interrupted: healing and reading for up to {INTERRUPTED_DRAIN_S:g} s, then judging the keys so far "
                "(Ctrl-C to judge at once)"
            )
            while play and not play.exchange("", stops=True).is_over:
                time.sleep(POLL_S)
            cluster.heal()
            if play:
                play.exchange("", stops=True)  # fetches the times of those healings
            finish_programs_at_once(cluster, running, show)
    except KeyboardInterrupt:
        text = f"the lab stopped before it had read {running.flow.topic}, so it knows of no loss"
        cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=text))
    except LabError as error:
        cluster.note(Obstacle(t_ns=time.monotonic_ns(), text=str(error)))


@contextlib.contextmanager
def _interrupted_after(seconds: float) -> Iterator[None]:
    """Raise KeyboardInterrupt in the block when this time is over, also in a call that waits for the cluster."""
    previous = signal.signal(signal.SIGALRM, signal.default_int_handler)
    signal.setitimer(signal.ITIMER_REAL, seconds)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)
