"""Runs with retries, timeouts and lagging readers, whose line about linearizability is compared with the record.

The record has what the model answered, and what its logs hold in the end. The engine of `lab check` must agree, too.
"""

import asyncio
import tempfile
from collections import Counter
from dataclasses import replace
from math import inf
from pathlib import Path

from checkers.history.builder import load_history
from checkers.judging.judgement import judge
from checkers.linearizability.checker import decide
from checkers.linearizability.formats.lab_history import as_logs
from lab.load.workloads.outcomes import Completion
from lab.plan.schedules.randomness import random_stream
from lab.recording.killed_journal import end_as_unknown
from lab.recording.merge import merge_journals
from lab.systems.system_files.load_clients.clients import FileProcess
from tests.model.commands import CommandTrial
from tests.model.scenario import COPY, DROP, SILENCE, Defect, scenario_with_sends
from tests.model.system import BROKER, Client
from tests.model.trial import MEMORY
from tests.model.virtual_run import recorded_run, replaced

PROCESS = "lab.systems.system_files.load_clients.clients.FileProcess"
SEND, READ, ENDS = FileProcess.send, FileProcess.read, Client.ends
LAG_ENDS_S = 1.0
"""So long before the end of the load, readers stop lagging: the final read is the leader's."""


class LogRun:
    """The clients of one seed, and the model's answers to them. A place is (partition, position, value).

    A producer makes up to `attempts`, each at any partition. Its library `tells` their queues, outcomes, or number.
    """

    def __init__(self, seed):
        self._rng = rng = random_stream(seed, "model", "logs")
        self.attempts = rng.choice([1, 2, 3, 3])
        self.tells = rng.choice(["queues", "queues", "outcomes", "number"])
        self.lag_s = rng.choice([0.0, 0.0, 0.15, 2.0])
        drawn = scenario_with_sends(seed)
        shape = replace(drawn.shape, has_positions=True, is_work_queue=False, consumers=0, readers=1, retention=None)
        faults = [fault for fault in drawn.faults if "consumer" not in fault.kind and fault.at_s + fault.lasting_s <= 8]
        defects = [Defect(SILENCE, 1.0, 6.0, every=rng.choice([2, 5]))]
        if rng.random() < 0.2:  # no history tells a broker's copy from that of an attempt without an answer
            defects.append(Defect(COPY if self.attempts == 1 and not faults else DROP, 2.0, 3.0, every=5))
        self.scenario = replace(
            drawn, shape=shape, faults=tuple(faults), defects=tuple(defects), adaptive=(), never_handled_bound=0,
            time_limit_s=10, sends=60, behaviour=replace(drawn.behaviour, status_s=0.75),
        )  # fmt: skip
        self.acknowledged_s = {}  # by place
        self.read_s = {}
        self.empty_reads = []  # partition, the end that was told, and when the read began
        self._queues = {}  # those that producers have used so far

    def replacements(self):
        return {
            f"{PROCESS}.roams": True,
            # A plan with load.retries tells the lab how many attempts a killed producer may have made.
            "lab.load.workers.injectors.end_as_unknown": lambda journal, invocation, fault, *_, **__: end_as_unknown(
                journal, invocation, fault, self.attempts
            ),
            f"{PROCESS}.send": lambda *arguments, **options: self._send(*arguments, **options),
            f"{PROCESS}.read": lambda process, queue, offset: self._read(process, queue, offset),
            "tests.model.system.Client.ends": lambda client, topic, partition: self._ends(client, topic, partition),
        }

    async def _send(self, process, queue, body, *, roaming, is_late):
        self._queues[queue] = None
        tries = []
        for _ in range(self.attempts if roaming else 1):
            queue = self._rng.choice(list(self._queues)) if tries else queue
            done = await SEND(process, queue, body, roaming=False, is_late=is_late)
            tries.append({"outcome": done.kind, "queue": str(queue) if self.tells == "queues" else None})
            if done.kind == "ok":
                value = body.partition(b" ")[0].decode()
                self.acknowledged_s[process._partitions[queue.group], done.extras["offset"], value] = BROKER.get().now
                done.extras["queue"] = str(queue)
                break
        is_unknown = done.kind != "ok" and any(attempt["outcome"] == "info" for attempt in tries)
        told = {"attempts": len(tries)} | ({} if self.tells == "number" else {"tries": tries})
        return Completion("info" if is_unknown else done.kind, done.extras | told)

    async def _read(self, process, queue, offset):
        broker = BROKER.get()
        partition = process._partitions[queue.group]
        began_s = broker.now
        await asyncio.sleep(0.001)
        batch = await READ(process, queue, offset)
        for position, value in batch.entries:
            self.read_s.setdefault((partition, position, value), broker.now)
        if not batch.entries:
            self.empty_reads.append((partition, batch.end, began_s))
        return batch

    async def _ends(self, client, topic, partition):
        first, end = await ENDS(client, topic, partition)
        broker = client.broker
        node, entries = client._snapshot
        if broker.now < broker.record.load.begin_s + self.scenario.time_limit_s - LAG_ENDS_S and entries:
            entries = [entry for entry in entries if entry.stored_s <= broker.now - self.lag_s]
            client._snapshot = node, entries
            return first, entries[-1].position + 1 if entries else first
        return first, end

    def truth(self, broker):
        """Return how many anomalies of each kind the run had, and the age of the stalest read."""
        final = {
            (log.number, entry.position, entry.message.value)
            for log in broker.partitions
            for entry in log.readable(log.leader)
        }
        copies = Counter(value for _, _, value in final)
        counts = Counter("displaced" if copies[place[2]] else "lost" for place in self.acknowledged_s.keys() - final)
        counts["rolled back"] = len(self.read_s.keys() - final)
        counts["unwritten"] = len(final) - len(copies) if self.scenario.has(COPY) else 0
        seen_s = {place: min(self.acknowledged_s.get(place, inf), self.read_s.get(place, inf)) for place in final}
        ages_s = []
        for partition, end, began_s in self.empty_reads:
            missed_s = [seen_s[place] for place in final if place[0] == partition and place[1] >= end]
            if (age_s := began_s - min(missed_s, default=inf)) > 0:
                ages_s.append(age_s)
        counts["stale"] = len(ages_s)
        return +counts, max(ages_s, default=0.0)


def logs_of(seed, kept_in=None):
    """Carry out a seed. Its verdict is valid if sends and reads were linearizable."""
    logs = LogRun(seed)
    with tempfile.TemporaryDirectory(prefix="brokerlab-model-", dir=MEMORY) as folder, replaced(logs.replacements()):
        run, record = recorded_run(logs.scenario, kept_in or Path(folder))
        merge_journals(run.folder, run.recording.sizes)
        history = load_history(run.folder.history)
    result = judge(history, only=["log-follows-time"]).linearizable
    counts, stale_s = logs.truth(BROKER.get())
    lines = (
        f"{logs.attempts} attempts, told: {logs.tells}, lag {logs.lag_s} s",
        *map(str, record.hits),
        result.render(),
    )
    if result.reason or result.not_read_back or not result.empty_reads:
        return CommandTrial("logs", "unknown", lines, ())
    verdicts = {decide("append-log", rows).verdict for rows in as_logs(history).parts().values()}
    said_and_true = {
        "sends": (result.sends, "no" if counts.keys() & {"lost", "displaced", "unwritten"} else "yes"),
        "reads": (result.reads, "no" if counts else "yes"),
        "counts": ({anomaly.kind: anomaly.count for anomaly in result.anomalies}, dict(counts)),
        "age": (round(max([0.0, *(anomaly.stale_s or 0.0 for anomaly in result.anomalies)]) - stale_s, 3), 0),
        "lab check": (verdicts - {"valid"}, {"invalid"} if counts else set()),
    }
    wrong = tuple((kind, f"{said}, not {true}") for kind, (said, true) in said_and_true.items() if said != true)
    return CommandTrial("logs", "invalid" if result.anomalies else "valid", lines, wrong)
