"""Parses the faults that hit a user's applications, such as ``kill:consumer``, and maps them to hosts. Pure."""

import re
from collections.abc import Collection, Sequence
from typing import Final

from msgspec.structs import replace

from lab.apps.program_faults.fault_names import CONNECTED
from lab.apps.programs.program import Program
from lab.errors import PlanError
from lab.plan.fault_tables import spec_of
from lab.plan.plan import Plan
from nemesis.phrases import phrase_of

PROCESS_SPECS: Final = ("kill", "kill,signal=TERM", "pause")
"""What can be done to a program's process."""
PARTITION: Final = "partition"
_CLIENTS: Final = r"consumer-\d+|(?:client|producer|consumer)s?"
_PROCESS_FAULT: Final = re.compile(rf"(kill|pause):({_CLIENTS}|client-\d+(?:\+client-\d+)*)(,.*)?")
_ISOLATION: Final = re.compile(rf"partition:isolate[-:]({_CLIENTS}|client-\d+)")
_CONNECTED: Final = re.compile(rf"(?:(isolate)-|(?<![^:\[+, ])){CONNECTED}(?![^\]+,])")
_PROGRAM_WORD: Final = re.compile(r"(?:(isolate)-|(?<![^:\[+, ]))(producer|consumer)(?:s|-\d+)?(?![^\]+,])")


def with_hosts(spec: str, producer_host: str, consumer_host: str) -> str:
    """Return a fault or a target with the names of these hosts in place of the words producer and consumer, which
    would otherwise mean the hosts of the lab's own load."""
    hosts = {"producer": producer_host, "consumer": consumer_host}
    return _PROGRAM_WORD.sub(lambda match: ("isolate:" if match[1] else "") + hosts[match[2]], spec)


def with_connected(spec: str, node: str) -> str:
    """Return a fault or a target with this node, or another word, in place of `CONNECTED`."""
    return _CONNECTED.sub(lambda match: ("isolate:" if match[1] else "") + node, spec)


def program_fault_phrase(spec: str) -> str:
    """Return a fault of a test of programs in a reader's words."""
    return phrase_of(with_connected(spec, "the producer's broker"))


def aimed_at_hosts(plan: Plan, *, has_consumers: bool) -> Plan:
    """Return the plan with faults that can be checked although the lab's own load does not run. The producer runs on
    the first client host, and consumers run on the last."""
    hosts = "client-1", f"client-{plan.load.hosts if has_consumers else 1}"

    def checkable(spec: str) -> str:
        if split_client_fault(spec):  # the lab's own clients get no SIGTERM
            spec = spec.replace(",signal=TERM", "")
        return with_connected(with_hosts(spec, *hosts), "leader")

    steps = [
        replace(step, kind=checkable(spec_of(step)), target="", options={})
        if split_client_fault(spec_of(step))
        else replace(step, kind=checkable(step.kind), target=checkable(step.target))
        for step in plan.fault
    ]
    drawn = tuple(map(checkable, plan.nemesis.faults))
    return replace(plan, fault=tuple(steps), nemesis=replace(plan.nemesis, faults=drawn))


def split_client_fault(spec: str) -> tuple[str, list[str]] | None:
    """Return a kill or a pause of clients without its target, and the words of that target. None for other faults."""
    match = _PROCESS_FAULT.fullmatch(spec.strip())
    return None if match is None else (match[1] + (match[3] or ""), match[2].split("+"))


def program_fault(spec: str, producer: Program, consumers: Sequence[Program]) -> tuple[str, list[Program]]:
    """Return a plan's fault with the programs that it hits, as `Cluster.fault` takes them; without any if it is aimed
    at something else.

    "consumer" is the first consumer, and without consumers the producer. "consumer-2" is the second, "client" the
    producer, and "clients" all. Raises PlanError for a consumer that does not exist.
    """
    isolation = _ISOLATION.fullmatch(spec.strip())
    action, words = (PARTITION, [isolation[1]]) if isolation else split_client_fault(spec) or ("", [])
    everyone = list(dict.fromkeys([producer, *consumers]))
    consumers = list(consumers or [producer])
    named = dict.fromkeys(("client", "producer", "producers"), everyone[:1])
    named |= {"clients": everyone, "consumer": consumers[:1], "consumers": consumers}
    named |= {f"consumer-{number}": [consumer] for number, consumer in enumerate(consumers, 1)}
    if unknown := [word for word in words if word.startswith("consumer") and word not in named]:
        raise PlanError(f"{spec}: there is no {unknown[0]}")
    hit = [program for word in words for program in everyone if word == program.host or program in named.get(word, ())]
    return (action, hit) if hit else (with_hosts(spec, producer.host, consumers[0].host), [])


def checked_action(spec: str) -> str:
    """Return a fault of programs in its usual spelling. Raises PlanError if it is none."""
    action = spec.strip().removesuffix(",signal=KILL")
    if action not in (*PROCESS_SPECS, PARTITION):
        known = ", ".join(map(repr, (*PROCESS_SPECS, PARTITION)))
        raise PlanError(f"{spec!r} is not a fault of a program; known: {known}")
    return action


def isolation_of(hosts: Collection[str]) -> str:
    """Return the partition that cuts these hosts off from all others."""
    return f"partition:isolate:{'+'.join(dict.fromkeys(hosts))}"
