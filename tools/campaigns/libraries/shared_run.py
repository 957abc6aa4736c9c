"""Runs several client libraries' example programs on one cluster under faults, as `lab try` does, for `make libraries`.

`lab try` starts consumers first. Here producers begin, which shows where a new consumer group starts to read.
"""

import shlex
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from checkers.history.gaps import longest_gap_s
from checkers.programs.faults import FaultTimes, fault_end_ns
from checkers.programs.handling import handled_counts
from checkers.programs.judge import fault_findings
from checkers.programs.standstill import LATE_ANSWER_NS
from lab.apps.background.cluster import Cluster
from lab.apps.background.trial import Application, checked_trial, with_probe_topic
from lab.apps.program_faults.trial_faults import FaultedPrograms
from lab.apps.programs.handling import await_handling
from lab.apps.programs.message_keys import MessagesByKey
from lab.apps.programs.program import Program, Supervision
from lab.errors import UnprovenError
from lab.plan.plan import Plan
from lab.plan.toml_reader import read_source
from lab.show import Show
from tools.campaigns.libraries.catalogue import Case
from tools.campaigns.libraries.results import Result, counts_of, unmeasured

START_S: Final = 90.0
RESUME_S: Final = 60.0
"""A program that prints no key for so long after the last healing has not resumed."""
POLL_S: Final = 0.1


@dataclass(slots=True)
class _Shop:
    """The programs of one case, and its result so far."""

    case: Case
    result: Result
    producer: Program
    consumer: Program
    keys: list[str] = field(default_factory=list)  # those that were acknowledged until the end of the measurement

    def has_sent_after(self, moment_ns: int) -> bool:
        return any(t_ns > moment_ns for t_ns in self.producer.acknowledged_ns[-1:])

    def has_caught_up(self) -> bool:
        """Return whether the consumer has handled the last of `keys`, or a later one."""
        latest = list(self.producer.acknowledged)[len(self.keys) - 1 :]
        return any(key in self.consumer.handled_times for key in latest)


def measured_together(cases: Sequence[Case], folders: Mapping[str, Path], out: Path, show: Show) -> list[Result]:
    """Return a result for each of these cases, which have one plan. `folders` has the built programs by the name of
    their library. Faults aim at the topic of the first case. Raises LabError if the cluster or a fault fails."""
    first = cases[0]
    source = read_source(cases[0].library.plan_file)
    checked, plan = checked_trial(source.tables, source, Application((), "", first.topic))
    if first.library.creates_topic:
        cluster = Cluster(with_probe_topic(checked.plan), [], out)
    else:
        cluster = Cluster(checked, [first.topic], out)
    with cluster:
        cluster.keeps_folder = True
        show.line(f"cluster up: {cluster.folder}")
        shops = _started_shops(cluster, cases, folders)
        if first.library.creates_topic and not cluster.follow(first.topic):
            raise UnprovenError(f"{first.name} has not created {first.topic}")
        faults = _played_faults(cluster, plan, shops, show)
        _await_end(shops, faults)
        for program in dict.fromkeys(program for shop in shops for program in (shop.producer, shop.consumer)):
            program.stop()
        return [_with_counts(cluster, shop) for shop in shops]


def _await(holds: Callable[[], bool], timeout_s: float) -> None:
    deadline = time.monotonic() + timeout_s
    while not holds() and time.monotonic() < deadline:
        time.sleep(POLL_S)


def _started_shops(cluster: Cluster, cases: Sequence[Case], folders: Mapping[str, Path]) -> list[_Shop]:
    """Start all producers, and then all consumers. Raises UnprovenError if one of them prints no key."""

    def spawn(case: Case, *, places: bool, bills: bool) -> Program:
        return cluster.spawn(
            *shlex.split(case.library.place if places else case.library.bill),
            acknowledged=case.pattern("placed") if places else None,
            handled=case.pattern("billed") if bills else None,
            host=cluster.clients[0 if places else -1],
            env=case.variables,
            cwd=folders[case.library.name],
            supervision=Supervision.EXITS,
        )

    producers = [spawn(case, places=True, bills=not case.library.bill) for case in cases]
    _await(lambda: all(producer.acknowledged_ns for producer in producers), START_S)
    shops = []
    for case, producer in zip(cases, producers, strict=True):
        consumer = spawn(case, places=False, bills=True) if case.library.bill else producer
        shops.append(_Shop(case, unmeasured(case), producer, consumer))
    _await(lambda: all(shop.consumer.handled_ns for shop in shops), START_S)
    if idle := [shop.case.name for shop in shops if not shop.consumer.handled_ns]:
        raise UnprovenError(f"{', '.join(idle)} handled nothing within {START_S:g} s")
    return shops


def _played_faults(cluster: Cluster, plan: Plan, shops: Sequence[_Shop], show: Show) -> list[FaultTimes]:
    """Play the plan and return its faults. Raises UnprovenError unless all were injected and healed."""
    programs = FaultedPrograms(cluster, shops[0].producer, [shops[0].consumer], RESUME_S, RESUME_S, show)
    programs.play(plan)
    doubts = fault_findings(cluster.recording.so_far())
    if len(programs.faults) < len(plan.fault) or any(not doubt.stuck for doubt in doubts):
        raise UnprovenError("; ".join(doubt.text for doubt in doubts) or "not all faults were injected")
    return programs.faults


def _await_end(shops: Sequence[_Shop], faults: Sequence[FaultTimes]) -> None:
    """Wait until all programs have resumed and caught up, and give each shop its keys and its stalls. Producers go on
    meanwhile, so that no key counts which a library has only buffered when it is stopped."""
    healed_ns = max(map(fault_end_ns, faults)) + LATE_ANSWER_NS
    _await(lambda: all(shop.has_sent_after(healed_ns) for shop in shops), RESUME_S)
    end_ns = time.monotonic_ns()
    for shop in shops:
        shop.keys = list(shop.producer.acknowledged)
    _await(lambda: all(shop.has_caught_up() for shop in shops), RESUME_S)
    caught_up = time.monotonic()
    for shop in shops:
        remaining_s = caught_up + shop.case.library.redelivery_s - time.monotonic()
        await_handling(shop.keys, [shop.consumer], remaining_s)
        has_resumed = shop.has_sent_after(healed_ns)
        stall_of = partial(longest_gap_s, span=(faults[0].at_ns, end_ns))
        shop.result = replace(
            shop.result,
            sending_stall_s=stall_of(list(shop.producer.acknowledged_ns)) if has_resumed else None,
            handling_stall_s=stall_of(list(shop.consumer.handled_ns)) if has_resumed and shop.has_caught_up() else None,
            exits=sum(program.exits for program in dict.fromkeys([shop.producer, shop.consumer])),
            faults=tuple(f"{fault.spec}: {fault.done}" for fault in faults),
            longest_fault_s=round(max(fault_end_ns(fault) - fault.at_ns for fault in faults) / 1e9, 1),
        )


def _with_counts(cluster: Cluster, shop: _Shop) -> Result:
    """Return the result of a shop whose programs have ended."""
    if any(count > 1 for count in shop.producer.acknowledged.counts.values()):
        return replace(shop.result, problem="the producer used its keys again after a restart")
    try:
        missing = _missing_in_topic(cluster, shop) if shop.case.library.is_readable else None
    except UnprovenError as error:
        return replace(shop.result, problem=str(error))
    counts = counts_of(shop.keys, handled_counts([shop.consumer]), missing, has_caught_up=shop.has_caught_up())
    return replace(shop.result, counts=counts)


def _missing_in_topic(cluster: Cluster, shop: _Shop) -> set[str]:
    """Return the keys that a complete read lacks. Unlike `Messages.lost` it searches no other topic, since those belong
    to other libraries. Raises UnprovenError."""
    topic = shop.case.topic
    return set(MessagesByKey(topic, cluster.messages(topic).read(whole=True), None).missing(shop.keys))
