"""Validates a test plan's faults: finds unknown names, nodes that the cluster lacks, and faults that get no time."""

import re
from collections.abc import Iterator
from typing import Final

from lab.errors import PlanError
from lab.plan.duration import Duration
from lab.plan.fault_tables import ANY_EXIT_CODE, FaultStep, spec_of
from lab.plan.mistakes import Mistake, Place
from lab.plan.plan import LONGEST_WAIT, MASTER_SLAVE, Plan
from lab.plan.schedules.faults import FaultPlan, again, drawn_faults, written_fault
from lab.plan.schedules.partition_shapes import shaped_faults
from lab.plan.synonyms import nearest
from lab.plan.system_names import is_compose_file
from lab.plan.topology import Topology, disk_of, disks_fail, topology_of
from lab.stages.checking.deployments import why_impossible
from lab.stages.checking.fault_targets import why_unreachable
from lab.systems.registry import driver_of
from nemesis.catalogue import CatalogueError, FaultSpec, kind_of, parse, without_pattern
from nemesis.command_step import TARGET_HOST, TARGET_VARIABLES, variable_names
from nemesis.effects import Effect, Need
from nemesis.injectors.custom_injectors import Removal
from nemesis.vocabulary import effects_of, is_declared, target_of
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


# --- Checks of the steps that run an operator's command. Only the started cluster knows all variables and programs.

COMMAND_KEYS: Final = ("run", "host", "exit_code", "timeout", "may_remove")
MOST_CHARACTERS: Final = 10_000
"""Of all arguments of a command together."""
_NAME: Final = re.compile(r"[A-Z][A-Z0-9_]*")
_EXAMPLE: Final = 'run = ["valkey-cli", "PING"]'


def wrong_commands(plan: Plan) -> Iterator[Mistake]:
    """Yield the mistakes in a plan's steps that run an operator's command. A key such as `run` on another kind of fault
    is a mistake, too."""
    for number, word in enumerate(plan.nemesis.faults):
        if effects_of(word).has(Effect.RUNS_COMMAND):
            text = f"{word} cannot be drawn: write it as [[fault]], with a key such as {_EXAMPLE}"
            yield Mistake(text, ("nemesis", "faults", number))
    for number, step in enumerate(plan.fault):
        place: Place = ("fault", number)
        if not effects_of(step.kind).has(Effect.RUNS_COMMAND):
            for key in (key for key in COMMAND_KEYS if getattr(step, key) is not None):
                yield Mistake(f'{key} is only for kind = "command"', (*place, key), ((*place, "kind"),))
            continue
        has_target = bool(target_of(spec_of(step)))
        yield from (Mistake(text, (*place, "run")) for text in _wrong_arguments(step, has_target=has_target))
        yield from (Mistake(text, (*place, key)) for key, text in _wrong_values(step))
        if text := _wrong_host(step.host or "", plan, has_target=has_target):
            yield Mistake(text, (*place, "host"), NAMED_BY)


def _wrong_arguments(step: FaultStep, *, has_target: bool) -> Iterator[str]:
    """Yield a message for each mistake in the key `run` of a command: its program, its length, and its variables."""
    if not step.run or not step.run[0]:
        yield f"a command needs a program, as in {_EXAMPLE}"
        return
    if sum(map(len, step.run)) > MOST_CHARACTERS:
        yield f"run has more than {MOST_CHARACTERS:,} characters; put them into a script"
        return
    if any("\0" in word for word in step.run):
        yield "run has a null character, which no argument can hold"
    if " " in step.run[0] and "/" not in step.run[0].partition(" ")[0]:
        yield f"run is no line for a shell: write each argument separately, as in {_EXAMPLE}"
    for name in dict.fromkeys(variable_names(step.run)):
        if not _NAME.fullmatch(name):
            yield f"${{{name}}} is no variable of the lab; $${{{name}}} passes this text to the program"
        elif name.startswith("TARGET") and name not in TARGET_VARIABLES:
            yield f"${{{name}}} is no variable of the lab{nearest(name, TARGET_VARIABLES)}"
        elif name in TARGET_VARIABLES and not has_target:
            yield f'${{{name}}} needs a target, such as target = "leader"'


def _wrong_values(step: FaultStep) -> Iterator[tuple[str, str]]:
    """Yield the key and a message for each wrong value among a command's `exit_code`, `timeout` and `may_remove`."""
    if step.exit_code not in (None, ANY_EXIT_CODE, *range(256)):
        yield "exit_code", f'exit_code = {step.exit_code!r}: write a number from 0 to 255, or "{ANY_EXIT_CODE}"'
    if step.timeout is not None and not Duration(0) < step.timeout <= LONGEST_WAIT:
        yield "timeout", f"timeout = {step.timeout}: it must be more than 0s, and at most {LONGEST_WAIT}"
    removals = [removal.value for removal in Removal]
    if step.may_remove is not None and step.may_remove not in removals:
        yield "may_remove", f"may_remove = {step.may_remove!r} is unknown{nearest(step.may_remove, removals)}"


def _wrong_host(host: str, plan: Plan, *, has_target: bool) -> str:
    """Return a message if the key `host` of a command names no host of the plan's cluster; else ""."""
    if host == TARGET_HOST:
        return "" if has_target else f'host = "{TARGET_HOST}" needs a target, such as target = "leader"'
    if not host or not driver_of(plan).knows_nodes(plan) or host in (hosts := topology_of(plan).hosts):
        return ""
    return f"no host is called {host!r}{nearest(host, [*hosts, TARGET_HOST])}"
