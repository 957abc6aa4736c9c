"""Runs with delays, slow tails, timeouts and stalls, whose figures in a comparison are checked against the record."""

import asyncio
import math
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

from brokerlab.system import NotStored
from lab.batch.table.figures import Run
from lab.plan.schedules.randomness import random_stream
from lab.stages.results.outcome import read_outcome
from tests.model.answer import answer_about
from tests.model.commands import CommandTrial
from tests.model.downtime import wrong_downtimes
from tests.model.power_cut import POWER_CUT
from tests.model.record import Period
from tests.model.scenario import SILENCE, STALL, Defect, Fault
from tests.model.system import Client
from tests.model.trial import MEMORY
from tests.model.truth import Truth
from tests.model.virtual_run import recorded_run, replaced

SEND = Client.send
TOLERANCE_MS = 1.0
FEWEST_UNDISTURBED = 10
"""By the manual, fewer sends before the first fault give no figure."""
LONGEST_BACKLOG_S = 3.0
"""A client skips what is 2 s late when it gets to it, which may take one more timeout."""


@dataclass
class Send:
    begin_s: float
    end_s: float = math.inf
    is_acknowledged: bool = False
    is_refused: bool = False


class TimedRun:
    """A broker that takes `delay_s` for a send, and `slow_s` for each `slow_every`-th. `sends` is its record."""

    def __init__(self, seed):
        rng = random_stream(seed, "model", "timing")
        self.delay_s = rng.choice([0.0, 0.02, 0.1, 0.42])
        self.slow_s = rng.choice([0.3, 0.8, 5.0])
        self.slow_every = rng.choice([3, 10, 30, 10_000])
        fault = Fault(rng.choice(["kill:leader", "pause:leader"]), rng.choice([0.3, 3.0, 4.0]), rng.choice([1.0, 3.5]))
        self.scenario = replace(
            POWER_CUT,
            seed=seed,
            shape=replace(POWER_CUT.shape, replicas=rng.choice([1, 3]), hosts=1),
            settings=POWER_CUT.settings | {"sync": "true", "copies": "majority"},
            faults=(fault,) if rng.random() < 0.7 else (),
            defects=rng.choice(
                [(), (), (Defect(STALL, 1.0, rng.choice([0.6, 1.4])),), (Defect(SILENCE, 1.0, 1.0, 4),)]
            ),
            sends=rng.choice([60, 140]),
        )
        self.sends = []
        self.slow_periods = []

    async def send(self, client, topic, body, timeout_s, partition):
        broker = client.broker
        if broker.now >= broker.record.load.end_s:
            return await SEND(client, topic, body, timeout_s, partition)
        self.sends.append(send := Send(broker.now))
        delay_s = self.delay_s if len(self.sends) % self.slow_every else self.slow_s
        try:
            position = await SEND(client, topic, body, timeout_s, partition)
            left_s = send.begin_s + timeout_s - broker.now
            await asyncio.sleep(min(delay_s, left_s))
            if delay_s > max(self.delay_s, 0.5):
                self.slow_periods.append(Period(send.begin_s, broker.now))
            is_down = delay_s and broker.server(client.host, broker.partitions[partition]) is None
            if delay_s > left_s or is_down:  # a broker that has stopped meanwhile cannot answer
                await asyncio.sleep(send.begin_s + timeout_s - broker.now)
                raise TimeoutError
            send.is_acknowledged = True
            return position
        except NotStored:
            send.is_refused = True
            raise
        finally:
            send.end_s = broker.now

    def wrong_figures(self, figures, record):
        """Yield the kind and the sentence of each figure that the record contradicts."""
        timed = [send for send in self.sends if not send.is_refused]
        fault_s = min((hit.at_s for hit in record.hits), default=math.inf)
        for prefix, times in (("send", list(map(_bounds_ms, timed))), ("undisturbed", _times_before(timed, fault_s))):
            for percent in (50, 99):
                key = f"{prefix}_p{percent}_ms"
                if not _agree(figures.get(key), true := _quantile(times, percent)):
                    yield "latency", f"{key} is {figures.get(key)}, in truth {true}"
        failed = sum(not send.is_acknowledged for send in self.sends)
        if figures["failed_sends"] != (failed, failed):
            yield "failed sends", f"{figures['failed_sends']}, in truth {failed}"
        unsent = self.scenario.sends - len(self.sends)
        if not unsent - LONGEST_BACKLOG_S * self.scenario.rate <= figures["skipped_sends"][0] <= max(0, unsent + 4):
            yield "skipped sends", f"{figures['skipped_sends']}, and about {unsent} were not made"


def _bounds_ms(send):
    took_ms = 1000 * (send.end_s - send.begin_s)
    return took_ms, took_ms if send.is_acknowledged else math.inf


def _times_before(sends, fault_s):
    """Return the times of the sends that ended before a fault, and of those that were the slowest by then."""
    times = [_bounds_ms(send) for send in sends if send.end_s < fault_s]
    if len(times) < FEWEST_UNDISTURBED:
        return []
    waits_ms = [1000 * (fault_s - send.begin_s) for send in sends if send.end_s >= fault_s]
    return times + [(wait_ms, math.inf) for wait_ms in waits_ms if wait_ms > max(times)[0]]


def _quantile(times, percent):
    rank = math.ceil(percent * len(times) / 100) - 1
    return tuple(sorted(bounds)[rank] for bounds in zip(*times, strict=True))


def _agree(said, true):
    if not said or not true:
        return not said and not true
    return abs(said[0] - true[0]) <= TOLERANCE_MS and (said[1] is None) == (true[1] - true[0] > TOLERANCE_MS)


def timing_of(seed, kept_in=None):
    timed = TimedRun(seed)
    with (
        tempfile.TemporaryDirectory(prefix="brokerlab-model-", dir=MEMORY) as folder,
        replaced({"tests.model.system.Client.send": lambda *arguments, **options: timed.send(*arguments, **options)}),
    ):
        run, record = recorded_run(timed.scenario, kept_in or Path(folder))
        answer = answer_about(run)
        figures = {figure.key: bounds for figure, bounds in Run(seed, read_outcome(run.folder.verdict)).figures.items()}
    record.impaired[0] += timed.slow_periods
    wrong = (*timed.wrong_figures(figures, record), *wrong_downtimes(Truth(timed.scenario, record), answer))
    delays = f"{timed.delay_s} s for a send, and {timed.slow_s} s for one in {timed.slow_every}"
    return CommandTrial("timing", answer.summary.verdict, (str(timed.scenario), delays, str(figures)), wrong)
