"""Measures time and memory for judging a run: `python -m benches checks [OPERATIONS]`, with `--all` by every check.

The run is synthetic and valid. It has senders and readers on several queues, some unknown outcomes, and two complete
drains. With `--all` it is the run of a DLedger group with two kills of the leader, status samples of every node,
routes, elections, and the log dumps of three replicas.
"""

import multiprocessing
import resource
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from time import perf_counter, process_time
from typing import Any, Final

import click
from msgspec import to_builtins

from benches.bench import Bench, Session
from benches.support.figures import Figure
from checkers.check_budget import DEFAULT_BUDGET
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import gather
from checkers.history.builder import load_history
from checkers.history.event import Event
from checkers.judging.judgement import CHECKERS, compose, required_checkers, run_checker
from lab.recording.merge import write_history

OPERATIONS: Final = 1_000_000
MESSAGES: Final = (CheckCode.ACKNOWLEDGED_SURVIVE, CheckCode.LOG_FOLLOWS_TIME, CheckCode.READ_AS_WRITTEN)
"""Checks that are measured without `--all`: acknowledged messages, order, and reads."""
GOALS: Final = {False: (20.0, 1500.0), True: (30.0, 2048.0)}
"""Goals for a million operations, in seconds and megabytes, without and with `--all`."""
QUEUES: Final = 8
BATCH: Final = 4
STEP_NS: Final = 20_000
UNKNOWN_EVERY: Final = 997
STATUS_NS: Final = 20_000_000
SIZE: Final = 300
GROUP: Final = "broker-a"
NODES: Final = tuple(f"{GROUP}-{number}" for number in range(3))
SERVERS: Final = ("namesrv-1", "namesrv-2", "namesrv-3")
TOPIC: Final = "bench"


@dataclass(frozen=True, slots=True)
class JudgingCost:
    """The cost of judging one run: seconds for each stage and check, and the totals of the process.

    On a busy machine, `cpu_s` is more reliable than the other times.
    """

    everything: bool
    operations: int
    events: int
    records: int
    files_mb: float
    load_s: float
    facts_s: float
    checkers_s: dict[str, float]
    cpu_s: float
    peak_mb: float
    verdict: str
    verdicts: dict[str, str]

    @property
    def total_s(self) -> float:
        """Seconds from the files on disk to the verdict."""
        return self.load_s + self.facts_s + sum(self.checkers_s.values())

    def figures(self) -> tuple[Figure, Figure]:
        """Return time and memory as figures, with the goals for a million operations."""
        seconds, megabytes = GOALS[self.everything]
        name = f"{'all checks' if self.everything else ' + '.join(MESSAGES)}, {self.operations:,} operations"
        comment = f"{self.cpu_s:.1f} s of CPU time; {self.verdict}"
        return (
            Figure(name, self.total_s, "s", seconds, compared_to=comment),
            Figure(f"{name}: peak memory", self.peak_mb, "MB", megabytes),
        )

    def to_json(self) -> dict[str, Any]:
        """Return plain values for the file."""
        return {
            "operations": self.operations,
            "events": self.events,
            "dumped records": self.records,
            "files_mb": round(self.files_mb, 1),
            "load_s": round(self.load_s, 2),
            "facts_s": round(self.facts_s, 2),
            "checkers_s": {name: round(spent, 2) for name, spent in self.checkers_s.items()},
            "total_s": round(self.total_s, 2),
            "cpu_s": round(self.cpu_s, 2),
            "peak_mb": round(self.peak_mb),
            "verdict": self.verdict,
            "verdicts": self.verdicts,
        }


class _SimulatedRun:
    """The state of the simulated run: the log of a master or of a DLedger group, and its leaders."""

    def __init__(self, is_dledger: bool, kills: int = 2, step_ns: int = STEP_NS) -> None:
        self.step_ns = step_ns
        self.kills = kills if is_dledger else 0
        self.is_dledger = is_dledger
        self.names = [f"{TOPIC}/{GROUP}/{number}" for number in range(QUEUES)]
        self.queues: list[list[str]] = [[] for _ in self.names]
        self.log: list[tuple[int, int, str]] = []  # queue, queue offset, value
        self.terms: list[tuple[int, str, int]] = [(1, NODES[0], 0)]
        self.time = 0
        self.sampled = 0
        self.dead: str | None = None
        self.lives = dict.fromkeys(NODES, 1)

    @property
    def leader(self) -> str:
        return self.terms[-1][1]

    @property
    def term(self) -> int:
        return self.terms[-1][0]

    def lab(self, f: str, value: Any) -> Event:
        return Event(0, self.time, "lab", "info", f, value)

    def step(self) -> int:
        self.time += self.step_ns
        return self.time

    def append(self, queue: int, value: str) -> int:
        offset = len(self.queues[queue])
        self.queues[queue].append(value)
        self.log.append((queue, offset, value))
        return offset

    def status(self) -> Iterator[Event]:
        """Yield status samples of all nodes and name servers of a DLedger group, once in each interval."""
        if not self.is_dledger or self.time - self.sampled < max(STATUS_NS, 200 * self.step_ns):
            return
        self.sampled = self.time
        end = len(self.log) * SIZE
        reach = {name: [0, len(queue)] for name, queue in zip(self.names, self.queues, strict=True)}
        for node in NODES:
            asked_ns = self.time
            self.step()
            common_fields = {"node": node, "group": GROUP, "incarnation": self.lives[node], "t_asked": asked_ns}
            if node == self.dead:
                yield self.lab("status", {**common_fields, "answered": False})
                continue
            leads = node == self.leader
            yield self.lab("status", {
                **common_fields, "answered": True, "role": "leader" if leads else "follower", "serving": leads,
                "term": self.term, "leader": self.leader, "begin": 0, "end": end, "durable": end, "commit": end,
                "queues": reach,
            })  # fmt: skip
        for server in SERVERS:
            asked_ns = self.time
            self.step()
            groups = {GROUP: {"brokers": {"0": self.leader}, "term": self.term, "queues": QUEUES}}
            yield self.lab("route", {
                "ns": server, "incarnation": 1, "from": "lab", "t_asked": asked_ns, "answered": True, "topic": TOPIC,
                "groups": groups,
            })  # fmt: skip

    def fault(self, name: str, action: str, node: str) -> Iterator[Event]:
        """Yield the events of a fault: the leader is killed and the next node elected, or the killed node restarts."""
        value = {"id": name, "action": action, "kind": "kill", "asked": node}
        yield Event(0, self.step(), f"nemesis/{name}", "info", "kill", value)
        if action == "inject":
            self.dead = node
            number = (NODES.index(node) + 1) % len(NODES)
            self.terms.append((self.term + 1, NODES[number], len(self.log) * SIZE))
        else:
            self.dead = None
            self.lives[node] += 1
        result = {"targets": [node], "done": action, "t_done": self.step(), "verified": True, "evidence": {}}
        yield Event(0, self.time, f"nemesis/{name}", "info", "kill", {**value, **result})
        if action == "inject":
            common_fields = {"group": GROUP, "incarnation": 1, "term": self.term, "t": self.time}
            for voter in NODES:
                if voter != node:
                    yield self.lab("election", {**common_fields, "node": voter, "event": "granted", "to": self.leader})
            yield self.lab("election", {**common_fields, "node": self.leader, "event": "elected"})


def synthetic_events(operations: int, run: _SimulatedRun | None = None) -> Iterator[Event]:
    """Yield a valid history with about `operations` client operations: four sends for each poll of four messages.

    Without `run` it is the history of a single master. A given `run` afterwards has the log for the dumps.
    """
    run = run or _SimulatedRun(is_dledger=False)
    addresses = {f"10.0.0.{number}:10911": node for number, node in enumerate(NODES, 1)}
    address = {node: name for name, node in addresses.items()}
    meta: dict[str, Any] = {"format": 1, "run": "bench", "topics": {TOPIC: {GROUP: QUEUES}}, "seed": 1}
    if run.is_dledger:
        groups = {GROUP: {"nodes": list(NODES), "copies": 2, "flush": "SYNC_FLUSH", "role": "LEADER"}}
        meta |= {
            "mode": "dledger", "groups": groups, "addresses": addresses, "clients": ["client-1"],
            "name_servers": list(SERVERS), "progress": {"grace_s": 1, "window_s": 1},
            "routing": {"register_s": 1, "slack_s": 1},
        }  # fmt: skip
    else:
        meta["groups"] = {GROUP: {"nodes": [NODES[0]], "copies": 1, "flush": "ASYNC_FLUSH", "role": "ASYNC_MASTER"}}
    ack = "replicated" if run.is_dledger else "local"
    yield run.lab("meta", meta)
    yield run.lab("phase", "load-begin")
    next_offsets = [0] * QUEUES
    senders = list(range(QUEUES))
    readers = [1000 + number for number in range(QUEUES)]
    next_process = 2000
    generated = 0
    count = 0
    faults = [
        (operations * (step + 1) // (2 * run.kills + 1), f"f{step // 2 + 1}", "heal" if step % 2 else "inject")
        for step in range(2 * run.kills)
    ]
    while generated < operations:
        while faults and generated >= faults[0][0]:
            _, name, action = faults.pop(0)
            yield from run.fault(name, action, run.leader if action == "inject" else str(run.dead))
        yield from run.status()
        queue = (generated // (BATCH + 1)) % QUEUES
        name = run.names[queue]
        for _ in range(BATCH):
            process = senders[queue]
            value = f"bench/{process}/{count}"
            count += 1
            run.step()
            yield Event(0, run.time, process, "invoke", "send", value, queue=name, intended=run.time)
            run.step()
            if count % UNKNOWN_EVERY == 0:
                yield Event(0, run.time, process, "info", "send", value, error={"phase": "reply", "code": "timeout"})
                senders[queue] = next_process
                next_process += 1
                if count % (2 * UNKNOWN_EVERY) == 0:
                    continue
                run.append(queue, value)
                continue
            yield Event(
                0, run.time, process, "ok", "send", value, queue=name, offset=run.append(queue, value),
                status="SEND_OK", node=address[run.leader], epoch=run.term, ack=ack, flushed=run.is_dledger,
                attempts=1,
            )  # fmt: skip
        yield Event(0, run.step(), readers[queue], "invoke", "poll", queue=name, mode="assign")
        start = next_offsets[queue]
        next_offsets[queue] = len(run.queues[queue])
        batch = [[offset, run.queues[queue][offset]] for offset in range(start, next_offsets[queue])]
        yield Event(
            0, run.step(), readers[queue], "ok", "poll", {name: batch}, queue=name, mode="assign",
            node=address[run.leader],
        )  # fmt: skip
        generated += BATCH + 1
    yield run.lab("phase", "load-end")
    for rule in ("D1", "D2", "D3", "D4", "D5", "D6", "D7", "D9", "D10"):
        yield run.lab("drain-step", {"rule": rule, "scope": "*", "ok": True, "detail": ""})
    for queue, name in enumerate(run.names):
        process = 1_000_000 + queue
        value = f"bench/sentinel/{queue}"
        yield Event(0, run.step(), process, "invoke", "send", value, queue=name, sentinel=True)
        end = run.append(queue, value)
        yield Event(
            0, run.step(), process, "ok", "send", value, queue=name, sentinel=True, offset=end, status="SEND_OK",
            ack=ack, node=address[run.leader], epoch=run.term,
        )  # fmt: skip
        for number in (1, 2):
            yield Event(0, run.step(), process + 100 * number, "invoke", "drain", queue=name, round=number)
            content = {name: [[offset, value] for offset, value in enumerate(run.queues[queue])]}
            yield Event(
                0, run.step(), process + 100 * number, "ok", "drain", content, queue=name, round=number, complete=True,
                sentinel=end,
            )  # fmt: skip
    end = len(run.log) * SIZE
    table = [[number, leader, start] for number, leader, start in run.terms]
    for node in NODES if run.is_dledger else ():
        run.step()
        yield run.lab("dump", {
            "group": GROUP, "node": node, "file": f"{node}.jsonl.zst", "begin": 0, "end": end, "commit": end,
            "epochs": table, "complete": True,
        })  # fmt: skip
    yield run.lab("phase", "drain-end")


def write_run(folder: Path, operations: int, is_dledger: bool, kills: int = 2, step_ns: int = STEP_NS) -> None:
    """Write the history of a synthetic run into a folder, and for a DLedger group the log dumps of its replicas."""
    run = _SimulatedRun(is_dledger, kills, step_ns)
    events = enumerate(synthetic_events(operations, run))
    write_history(folder / "history.jsonl.zst", ({**to_builtins(event), "index": index} for index, event in events))
    for node in NODES if is_dledger else ():
        write_history(folder / f"{node}.jsonl.zst", _records(run))


def _records(run: _SimulatedRun) -> Iterator[dict[str, Any]]:
    """Yield the records of a replica's log dump."""
    starts = [start for _, _, start in run.terms]
    epoch = 0
    for number, (queue, offset, value) in enumerate(run.log):
        position = number * SIZE
        while epoch + 1 < len(starts) and position >= starts[epoch + 1]:
            epoch += 1
        yield {
            "o": position, "s": SIZE, "d": f"{number * 2654435761 % 2**56:015x}", "t": run.terms[epoch][0],
            "q": run.names[queue], "k": offset, "v": value, "x": True,
        }  # fmt: skip


def judge_run(folder: Path, operations: int, everything: bool) -> JudgingCost:
    """Judge a synthetic run in this process, by the checks in `MESSAGES` or by all that apply, and return the cost."""
    start = perf_counter()
    history = load_history(folder / "history.jsonl.zst")
    loaded = perf_counter()
    facts = gather(history, folder)
    gathered = perf_counter()
    spent: dict[str, float] = {}
    records = []
    for checker in CHECKERS:
        applies = checker.applies(facts) or checker.name in required_checkers(history)
        if applies if everything else checker.name in MESSAGES:
            before = perf_counter()
            records.append(run_checker(checker, facts, DEFAULT_BUDGET))
            spent[checker.name] = perf_counter() - before
    verdicts = {record.checker: record.valid.word for record in records}
    return JudgingCost(
        everything=everything,
        operations=operations,
        events=len(history),
        records=sum(len(dump) for dump in facts.replicas.dumps),
        files_mb=sum(path.stat().st_size for path in folder.iterdir()) / 1e6,
        load_s=loaded - start,
        facts_s=gathered - loaded,
        checkers_s=spent,
        cpu_s=process_time(),
        peak_mb=resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        verdict=compose(facts, records).valid.word if everything else "/".join(sorted(set(verdicts.values()))),
        verdicts=verdicts,
    )


def measure(operations: int = OPERATIONS, *, everything: bool = False) -> JudgingCost:
    """Write a synthetic run and judge it in a new process, so that the peak memory is that of judging alone."""
    with tempfile.TemporaryDirectory(prefix="brokerlab-bench-") as name:
        context = multiprocessing.get_context("spawn")
        with context.Pool(1) as pool:
            pool.apply(write_run, (Path(name), operations, everything))
        with context.Pool(1) as pool:
            return pool.apply(judge_run, (Path(name), operations, everything))


def _measured(session: Session) -> tuple[Figure, Figure]:
    judged = measure(session.options["operations"], everything=session.options["everything"])
    session.details.update(judged.to_json())
    return judged.figures()


BENCH: Final = Bench(
    "checks",
    "Judge a synthetic run of OPERATIONS client operations, and print time and memory as JSON.",
    {"checks": _measured},
    options=(
        click.Argument(["operations"], type=click.IntRange(min=100), default=OPERATIONS),
        click.Option(
            ["--all", "everything"], is_flag=True, help="Use all checks, with the log dumps of three replicas."
        ),
    ),
)
