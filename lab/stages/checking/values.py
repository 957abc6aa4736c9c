"""Validates single values of a test plan: unknown keywords, names that brokers refuse, times and limits."""

import math
import re
from collections.abc import Iterator
from typing import Final

from checkers.declarations.bounds import PLAN_BOUNDS
from lab.load.workloads.flaws import ClientFlaw
from lab.plan.client_behaviour import (
    sends_half_messages,
)
from lab.plan.duration import Duration
from lab.plan.fault_pace import slots_of
from lab.plan.judge_table import LOST, VERDICTS
from lab.plan.mistakes import SYSTEM, Mistake
from lab.plan.plan import NOISE, PLAN_NAME, Load, Plan
from lab.plan.plan_keys import plan_keys
from lab.plan.synonyms import nearest
from lab.plan.system_names import ENTRIES, is_system
from lab.plan.user_files import check_files
from lab.plan.workload_catalogue import Workload, workload_names
from lab.plan.workload_needs import WORKLOAD
from lab.recording.rundir import LATEST
from lab.systems.registry import driver_of, known_losses_of
from nemesis.flaws import InjectorFlaw
from nodes.flaws import Flaw
lazy from checkers.check_catalogue import CHECKERS
lazy from checkers.declarations.check_names import known_words
lazy from checkers.history.meta import GATE_NAMES
lazy from nodes.remoting.client import split_address

GROUP_PUNCTUATION = "%|_-"  # RocketMQ class Validators


def unusable_plan_name(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if the plan's name cannot be the name of a folder. Runs are stored in a folder of this name, and
    it must not lead to any other folder."""
    if not PLAN_NAME.fullmatch(plan.name) or plan.name == LATEST:
        yield Mistake(
            f"name = {plan.name!r}: the runs lie in a folder of this name, so it has letters, digits, '-', '_' and '.' "
            f"only, begins with a letter or digit, and is not {LATEST!r}",
            ("name",),
        )


def unknown_words(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each value that its key does not allow."""
    if not is_system(plan.cluster.system):
        yield from _unknown("cluster.system", plan.cluster.system, tuple(ENTRIES), SYSTEM)
    for key in plan_keys():
        if key.words:
            value = getattr(getattr(plan, key.table) if key.table else plan, key.name)
            yield from _unknown(key.path, value, key.words, (key.table, key.name))
    if plan.cluster.services and driver_of(plan).survey is None:
        yield Mistake("cluster.services is for compose files; leave it out", ("cluster", "services"))
    if plan.judge.expect not in check_files(plan):
        yield from _unknown_expectation(plan.judge.expect)
    check_names = _checkers() if plan.judge.add or plan.judge.remove else ()
    for place, values, known in (
        (("flaws",), plan.flaws, tuple(flaw.value for flaw in Flaw)),
        (("lever_flaws",), plan.lever_flaws, tuple(flaw.value for flaw in InjectorFlaw)),
        (("client_flaws",), plan.client_flaws, tuple(flaw.value for flaw in ClientFlaw)),
        (("judge", "remove"), plan.judge.remove, check_names),
        (("judge", "add"), plan.judge.add, (*check_names, *check_files(plan))),
    ):
        for number, value in enumerate(values):
            yield from _unknown(place[0], value, known, (*place, number))


def _unknown(name: str, value: str, known: tuple[str, ...], place: tuple[str | int, ...]) -> Iterator[Mistake]:
    if value not in known:
        yield Mistake(f"{name}: unknown word {value!r}{nearest(value, [word for word in known if word])}", place)


def _unknown_expectation(expect: str) -> Iterator[Mistake]:
    """Yield a mistake unless judge.expect names a verdict, or something that can make a run invalid."""
    if expect in ("", LOST, *VERDICTS):
        return
    findings = [
        finding
        for checker in CHECKERS
        for finding, meaning in checker.findings.items()
        if not meaning.startswith(("Note", "Undecided"))
    ]
    known = (*VERDICTS, *_checkers(), *findings)
    if expect not in known:
        defects = [loss.id for system in ENTRIES for loss in known_losses_of(system) if loss.evidence]
        if expect not in defects:
            hint = nearest(
                expect, [*known, *defects], "valid, unknown, invalid, and the violations in `lab docs checks`"
            )
            yield Mistake(f"judge.expect: unknown word {expect!r}{hint}", ("judge", "expect"))


def _checkers() -> tuple[str, ...]:
    return known_words()


def wrong_limits(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about gates and bounds that no check knows, and that would therefore never be applied."""
    if not plan.judge.gates and not plan.judge.bounds:
        return
    for table, limits, known in (
        ("gates", plan.judge.gates, GATE_NAMES),
        ("bounds", plan.judge.bounds, tuple(PLAN_BOUNDS)),
    ):
        for key, value in limits.items():
            place = ("judge", table, key)
            if key not in known:
                yield Mistake(f"unknown key {key!r} in [judge.{table}]{nearest(key, known)}", place)
            elif not 0 <= value < math.inf:
                yield Mistake(f"{key} = {value} in [judge.{table}]: a number from 0 on", place)
            elif key in PLAN_BOUNDS and (unit := PLAN_BOUNDS[key].counts) and value != int(value):
                yield Mistake(f"{key} = {value} in [judge.{table}]: a whole number of {unit}", place)


def wrong_times(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about durations outside the limits of their key, and about a time limit that is too short for the
    random faults."""
    for key in plan_keys():
        if key.least is None:
            continue
        value = getattr(getattr(plan, key.table) if key.table else plan, key.name)
        least = Duration.seconds(1) if plan.from_experiment and key.path == "time_limit" else key.least
        if value is not None and (value < least or (key.most is not None and key.most < value)):
            bounds = f"from {least.words} to {key.most.words}" if key.most else f"{least.words} or more"
            yield Mistake(f"{key.path} = {value}: {bounds}", (*filter(None, (key.table,)), key.name))
    if plan.load.operation_timeout.ns <= 0:
        yield Mistake("load.operation_timeout must be more than 0", ("load", "operation_timeout"))
    if plan.nemesis.adaptive or not plan.nemesis.faults:
        return
    if plan.nemesis.count and plan.nemesis.interval:
        words = "nemesis.count and nemesis.interval both say how many faults come; leave out one of them"
        yield Mistake(words, ("nemesis", "count"), (("nemesis", "interval"),))
    *_, room, wanted = slots_of(plan)
    if wanted > room:
        yield Mistake(
            f"nemesis: {wanted} faults are to be drawn, and time_limit = {plan.time_limit} has room for {room}; raise "
            "the time limit, or lower nemesis.count",
            ("nemesis", "count") if plan.nemesis.count else ("nemesis", "faults"),
            (("time_limit",), ("nemesis",)),
        )


def contradictory_clients(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about keys that do not apply to the plan's kind of client."""
    load = plan.load
    if load.bodies == NOISE and load.client == "java":
        yield Mistake(
            f'load.bodies = "{NOISE}": the client java pads its bodies', ("load", "bodies"), (("load", "client"),)
        )
    if ClientFlaw.OVERLOOK in plan.client_flaws and not load.pushes:
        yield Mistake(
            f'client flaw {ClientFlaw.OVERLOOK} affects push consumers only: set load.consume = "push", with workload '
            "queue and a consumer",
            ("client_flaws",),
            (("load", "consume"), ("load", "workload"), ("load", "consumers")),
        )
    pulls = load.consumes and not load.pushes and not load.pops
    for flaw in (ClientFlaw.COMMIT_BEFORE_HANDLING, ClientFlaw.COMMIT_AT_END):
        if flaw in plan.client_flaws and not pulls:
            yield Mistake(f"client flaw {flaw} affects RocketMQ's pull consumers only", ("client_flaws",))
    yield from _transaction_mistakes(plan)
    client = ("load", "client")
    handling = ("load", "handling")
    if load.handling is not None and not load.declared.has_consumers:
        yield Mistake(
            f"load.handling is for consumers, and workload {load.workload} has none", handling, (("load", "workload"),)
        )
    if load.consumer_lag is not None and not (pulls and load.handling is not None):
        mistake = "load.consumer_lag needs load.handling, and consumers that pull"
        yield Mistake(mistake, ("load", "consumer_lag"), (handling, ("load", "consume")))
    if load.handling_s and load.pushes and load.client == "java":
        mistake = 'load.handling has no effect on the push consumers of client java: set load.consume = "pull"'
        yield Mistake(mistake, handling, (client, ("load", "consume")))
    if load.client != "java" and load.client_version:
        yield Mistake(
            f"load.client_version = {load.client_version!r} is of client java: --client java",
            ("load", "client_version"),
            (client,),
        )
    if load.client == "java" and load.traits.senders_read and load.retries:
        yield Mistake(
            f"client java chooses another queue when it retries, and workload {load.workload} asks for single queues: "
            "set load.retries = 0",
            ("load", "retries"),
            (client, ("load", "workload")),
        )


def refused_names(plan: Plan) -> Iterator[Mistake]:
    """Yield mistakes about names of topics and consumer groups that brokers and clients would refuse only after the
    cluster has started."""
    punctuation = driver_of(plan).topic_punctuation
    names = [("load", "topic", plan.load.topic), ("load", "group", plan.load.group)]
    names += (("cluster", "topics", topic) for topic in plan.cluster.topics)
    for table, key, name in names:
        allowed = GROUP_PUNCTUATION if key == "group" else punctuation
        if not re.fullmatch(rf"[a-zA-Z0-9{re.escape(allowed)}]{{1,127}}", name):
            taker = "RocketMQ" if allowed == GROUP_PUNCTUATION else "the lab"
            characters = f"{' '.join(allowed[:-1])} and {allowed[-1]}"
            mistake = f"{table}.{key} = {name!r}: {taker} takes 1 to 127 letters, digits, {characters} only"
            yield Mistake(mistake, (table, key))


def wrong_webhook(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake if the address at which alerts are accepted is none."""
    if address := plan.monitor.webhook:
        try:
            split_address(address)
        except ValueError:  # the text is not shown, since it may be a URL with a token
            yield Mistake("monitor.webhook: HOST:PORT is expected", ("monitor", "webhook"))


# --- Checks of the keys that belong to workloads with transactions or delays.


def _has_transactions(workload: Workload) -> bool:
    return workload.traits.in_transactions


def _has_inputs(workload: Workload) -> bool:
    return workload.traits.processes_inputs


def _has_rollbacks(workload: Workload) -> bool:
    return _has_transactions(workload) and not _has_inputs(workload)


_IS_AFFECTED_BY: Final = {
    ClientFlaw.ABORT_FOR_COMMIT: _has_transactions,
    ClientFlaw.COMMIT_FOR_ABORT: _has_rollbacks,
    ClientFlaw.COMMIT_HALF: _has_transactions,
    ClientFlaw.FORGET_PROGRESS: _has_inputs,
    ClientFlaw.SKIP_INPUT: _has_inputs,
}


def _transaction_mistakes(plan: Plan) -> Iterator[Mistake]:
    """Yield a mistake for each key that has no effect with the plan's workload."""
    load = plan.load
    for flaw, is_affected in _IS_AFFECTED_BY.items():
        if flaw in plan.client_flaws and (sends_half_messages(plan) or not is_affected(load.declared)):
            words = f"client flaw {flaw} affects workload {workload_names(is_affected)} of a system file only"
            yield Mistake(words, ("client_flaws",), (WORKLOAD,))
    if load.transaction_time.ns and not load.traits.in_transactions:
        words = f"load.transaction_time affects workload {workload_names(_has_transactions)} only"
        yield Mistake(words, ("load", "transaction_time"), (WORKLOAD,))
    if load.delay_by != Load().delay_by and not load.traits.is_delayed:
        words = f"load.delay_by affects workload {workload_names(lambda workload: workload.traits.is_delayed)} only"
        yield Mistake(words, ("load", "delay_by"), (WORKLOAD,))
