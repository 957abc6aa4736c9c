"""Validates a test plan's faults: finds unknown names, nodes that the cluster lacks, and faults that get no time."""

import re
from collections.abc import Iterator

from lab.errors import PlanError
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import MASTER_SLAVE, Plan
from lab.plan.schedules.faults import FaultPlan, again, drawn_faults, written_fault
from lab.plan.schedules.partition_shapes import shaped_faults
from lab.plan.system_names import is_compose_file
from lab.plan.topology import Topology, disk_of, disks_fail, topology_of
from lab.stages.checking.deployments import why_impossible
from lab.stages.checking.fault_targets import why_unreachable
from lab.systems.registry import driver_of
from nemesis.catalogue import CatalogueError, FaultSpec, kind_of, parse, without_pattern
from nemesis.effects import Effect, Need
from nemesis.vocabulary import is_declared
from nemesis.world import Lag

WORDS_MAX = 5
SLAVE_WORDS = ("slave", "slaves", "isolate-slave", "replication", "follower", "followers", "isolate-follower")
LAG_WORDS = tuple(f"when={lag}" for lag in Lag)

NAMED_BY = (
    ("load", "hosts"),
    *(("cluster", key) for key in ("mode", "groups", "replicas", "namesrvs", "proxies", "spares", "roles")),
)
"""Keys that decide which hosts there are."""
DECIDED_BY = tuple(("cluster", key) for key in ("mode", "system", "replicas", "promote_by", "disk", "lines"))
"""Keys that decide which faults are possible."""


def impossible_faults(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in the plan's own faults, and in those that it may draw."""
    drawn = _drawn(plan)
    topology = topology_of(plan)
    ids = {fault.id for fault in drawn or ()}
    earlier: dict[str, FaultPlan] = {}
    possible: set[str] = set()  # a long plan repeats its faults, and each check looks at the whole plan
    for number in range(len(plan.fault)):
        place: Place = ("fault", number)
        try:
            turns = written_fault(plan, number, earlier)
        except PlanError as error:
            name = plan.fault[number].id or f"f{number + 1}"
            earlier[name] = FaultPlan(name, "", 0, 0)  # those that wait for it have no mistake of their own
            yield Mistake(str(error), place)
            continue
        if repeated_ids := [turn.id for turn in turns if turn.id in ids]:
            yield Mistake(f"two faults have the id {repeated_ids[0]!r}", (*place, "id"))
        ids |= {turn.id for turn in turns}
        if turns[-1].at_ns >= plan.time_limit.ns:
            mistake = f"fault {turns[0].spec} is due after the time limit of {plan.time_limit}"
            yield Mistake(mistake, (*place, "at"), (("time_limit",),))
        key = "target" if plan.fault[number].target else "kind"
        if (spec := turns[0].spec) not in possible:
            yield from (mistakes := [*_impossible(spec, (*place, "kind"), (*place, key), plan, topology)])
            if not mistakes:
                possible.add(spec)
    for number, text in enumerate(plan.cluster.prepare_for):
        place = ("cluster", "prepare_for", number)
        yield from _impossible(text, place, place, plan, topology)
    drawn_specs = None if plan.seed is None or drawn is None else {fault.spec for fault in drawn}
    for number, word in enumerate(plan.nemesis.faults):
        place = ("nemesis", "faults", number)
        if plan.nemesis.adaptive:
            yield from _impossible(shaped_faults(word, plan.cluster)[0], place, place, plan, topology)
            continue
        try:
            (first, *_) = again(FaultPlan("", word, 0, plan.time_limit.ns), None)
        except PlanError as error:
            yield Mistake(str(error), place)
            continue
        for spec in shaped_faults(first.spec, plan.cluster):
            may_come = drawn_specs is None or spec in drawn_specs  # a fault that this seed does not draw has no effect
            if may_come and (mistakes := [*_impossible(spec, place, place, plan, topology)]):
                yield from mistakes
                break


def fault_mistakes(text: str, plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes of one of the plan's faults, apart from those of its times."""
    return _impossible(text, (), (), plan, topology_of(plan))


def _drawn(plan: Plan) -> list[FaultPlan] | None:
    """Return the faults that the plan's seed draws, None if none can be drawn."""
    try:
        return drawn_faults(plan, plan.seed or 0)
    except PlanError:
        return None


def _impossible(text: str, kind_at: Place, target_at: Place, plan: Plan, topology: Topology) -> Iterator[Mistake]:
    """Yield a mistake for each wrong word of one fault. After each mistake the fault is parsed again with the word that
    was probably meant."""
    groups = topology.target_names
    original = text
    for _ in range(WORDS_MAX):
        spec = None
        try:
            spec = parse(text)
            if not driver_of(plan).knows_nodes(plan):
                return
            spec.check_names(topology.hosts, groups)
        except CatalogueError as error:
            place = target_at if is_declared(kind_of(text)) else kind_at
            yield Mistake(str(error), place, () if spec is None or _is_word(error) else NAMED_BY)
            text = error.meant
            if not text:
                return
            continue
        try:
            if text == original:  # no further checks for a fault that is only a guess
                _possible(spec, plan, topology)
        except PlanError as error:
            called = spec.effects.has(Need.PROMOTION) and plan.cluster.mode == MASTER_SLAVE
            yield Mistake(str(error), target_at, (*DECIDED_BY, *([("master",)] if called else [])))
            return
        if text == original and (reason := why_unreachable(spec, plan, topology)):
            yield Mistake(f"{spec.text}: {reason}", target_at, (*NAMED_BY, ("sites",), target_at))
        return


def _is_word(error: CatalogueError) -> bool:
    """Return whether the unknown text was meant as a word of the notation, and not as the name of a host, which depends
    on the cluster."""
    return bool(error.meant) and not any(name in error.meant for name in ("broker-", "namesrv-", "proxy-", "client-"))


def _possible(spec: FaultSpec, plan: Plan, topology: Topology) -> None:
    fault_words = re.split(r"[][:/+, ]+", without_pattern(spec.asked))
    if reason := why_impossible(spec.text, plan):
        raise PlanError(f"{spec.text}: {reason}")
    driver_of(plan).refuse_fault(spec, plan, fault_words)
    if spec.effects.has(Need.OWN_DISK) and disk_of(plan) == "folder":
        cuts_power = spec.effects.has(Effect.LOSES_UNSYNCED)
        why = "loses nothing with its power" if cuts_power else "lies on the machine's own disk"
        raise PlanError(f'{spec.text}: a folder {why}: set cluster.disk = "ext4"')
    if spec.effects.has(Need.DISK_WITHOUT_FUSE) and disks_fail(plan):
        raise PlanError(
            f"{spec.text}: another fault of this plan needs disks with FUSE: write how=full, or split the plan"
        )
    if spec.effects.has(Need.WATCHED_FILES) and is_compose_file(plan.cluster.system):
        raise PlanError(f"{spec.text}: containers cannot be held at a file operation; use a shipped system or a file")
    if spec.effects.has(Need.SECOND_LINK) and plan.cluster.lines < 2:
        raise PlanError(
            f"{spec.text}: hosts have one network link, and would be cut off: set cluster.lines = 2, or use blackhole"
        )
    is_of_brokers = topology.others.keys().isdisjoint(fault_words)
    wants_slave = spec.effects.has(Need.PROMOTION) or any(word in (*SLAVE_WORDS, *LAG_WORDS) for word in fault_words)
    if wants_slave and max(plan.cluster.nodes) < 2 and is_of_brokers:
        raise PlanError(f"{spec.text} needs followers, but cluster.replicas = 1 gives each group a leader only")
    if (
        len(topology.brokers) < 2
        and is_of_brokers
        and any(word in ("halves", "ring", "bridge", "majority") for word in fault_words)
    ):
        raise PlanError(f"{spec.text} needs at least two brokers")
