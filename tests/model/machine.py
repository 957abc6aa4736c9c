"""Repeats a run on a machine that stalls. That must neither hide the broker's harm nor fail a sound run.

The lab's own meter finds the stalls, and stops the clock of the faults. Only its two threads are replaced.
"""

import asyncio
from dataclasses import dataclass, replace
from functools import partial
from itertools import pairwise

from checkers.history.lab_events import CpuReading, StallKind
from checkers.results.result_warnings import WarningKind
from lab.load.workloads.stall_meter import BEAT_NS
from lab.plan.schedules.randomness import random_stream
from lab.simulation.scheduler import ProcessLoop
from lab.stages.journaling.machine_watch import MachineWatch
from tests.model.baselines import baseline_of
from tests.model.commands import CommandTrial
from tests.model.exemptions import judged_run
from tests.model.record import Period
from tests.model.system import BROKER
from tests.model.virtual_run import replaced

DISTANCE_TOLERANCE_S = 0.35


@dataclass(frozen=True)
class Stall:
    """A pause stops all processes. While the disk stalls, a broker that syncs each message accepts none."""

    kind: StallKind
    at_s: float  # of the load; it may be in the drain
    lasting_s: float


class StallingMachine(MachineWatch):
    def __init__(self, stall, *arguments, **options):
        super().__init__(*arguments, **options)
        self._stall = stall
        self._broker = BROKER.get()
        self._kernel = ProcessLoop(self._journal.clock, report=print)

    def start(self, on_delay):
        self.meter.start()
        self._beat()
        self._task = asyncio.create_task(self._record_regularly(on_delay))
        self._kernel.call_later(self._stall.at_s, self._begin_stall)

    def _beat(self):
        self.meter.beat()
        asyncio.get_running_loop().call_later(BEAT_NS / 1e9, self._beat)

    def _begin_stall(self):
        if self._task is None:
            return
        now_s, lasting_s = self._broker.now, self._stall.lasting_s
        self._broker.record.machine_stall = Period(now_s, now_s + lasting_s)
        if self._stall.kind is StallKind.DISK:
            self.meter.begin_sync()
            self._kernel.call_later(lasting_s, self.meter.end_sync)
            return
        for loop in self._kernel.scheduler.loops:
            if loop is not self._kernel:
                loop.suspend(self)
                self._kernel.call_later(lasting_s, loop.resume, self)


def stalled_run(scenario, stall, kept_in=None):
    """Carry out and judge a scenario on a machine with this stall."""
    replacements = {
        "lab.stages.journaling.run_recording.MachineWatch": partial(StallingMachine, stall),
        "lab.stages.journaling.machine_watch.cpu_reading": CpuReading,
    }
    with replaced(replacements):
        return judged_run(scenario, kept_in)


def stall_of(calm):
    """Draw a stall at any moment of a run, at an injection or a healing, or in its drain."""
    rng = random_stream(calm.scenario.seed, "model", "machine")
    load = calm.record.load
    any_s = rng.uniform(load.begin_s, load.end_s)
    actions_s = [at_s for hit in calm.record.hits for at_s in (hit.at_s, hit.until_s) if at_s < load.end_s]
    near_s = rng.choice([any_s, rng.choice(actions_s or [any_s]), load.end_s])
    at_s = round(near_s - load.begin_s + rng.choice([0.01, 0.1, 1.0]) * rng.random(), 3)
    return Stall(rng.choice(list(StallKind)), at_s, rng.choice([0.8, 2.0, 4.0, 10.0, 40.0]))


def machine_of(seed, kept_in=None):
    """Carry out a seed without and with a stall, and compare the second answer with its record and with the first."""
    scenario = baseline_of(seed)
    calm = judged_run(scenario, kept_in)
    stall = stall_of(calm.truth)
    # A later defect keeps its place among the sends.
    defects = [replace(one, at_s=one.at_s + stall.lasting_s * (one.at_s > stall.at_s)) for one in scenario.defects]
    stalled = stalled_run(replace(scenario, defects=tuple(defects)), stall, kept_in)
    lines = (str(scenario), str(stall), *map(str, stalled.truth.record.hits), *stalled.answer.summary.why)
    is_sound = calm.verdict == "valid" and not stalled.why_not_valid()
    wrong = (*stalled.wrong_statements(), *_wrong_schedule(calm, stalled), *_wrong_warnings(stalled))
    return CommandTrial("stalled sound" if is_sound else "stalled", stalled.verdict, lines, wrong)


def _wrong_schedule(calm, stalled):
    if stalled.verdict != "valid":
        return
    planned, actual = ({row["id"]: row["from"][0] for row in run.answer.faults} for run in (calm, stalled))
    if planned.keys() != actual.keys():
        yield "wrong schedule", f"the faults {list(actual)} came in place of {list(planned)}"
        return
    for first, second in pairwise(planned):
        if actual[second] - actual[first] < planned[second] - planned[first] - DISTANCE_TOLERANCE_S:
            yield "wrong schedule", f"{second} came only {actual[second] - actual[first]:.1f} s after {first}"


def _wrong_warnings(stalled):
    record = stalled.truth.record
    count = sum(warning.kind is WarningKind.MACHINE for warning in stalled.answer.summary.remarks)
    if record.machine_stall.end_s < record.load.end_s and count != 1:
        yield "wrong remarks", f"{count} remarks name the stall"
