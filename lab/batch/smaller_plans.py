"""Generates smaller test plans for `lab shrink` and `lab search`: less time, fewer faults, clients and nodes."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from msgspec.structs import replace

from checkers.history.lab_events import Wait
from checkers.history.meta import Gates
from checkers.text.formatting import many
from lab.batch.rounded_times import in_milliseconds
from lab.plan.duration import NS_PER_S, Duration
from lab.plan.fault_tables import REACTIONS, command_keys
from lab.plan.plan import MIN_TIME_LIMIT, FaultStep, Nemesis, Plan
from lab.plan.schedules.chained_episodes import Steps, episodes_of, with_episodes
from lab.plan.schedules.faults import FaultPlan, fault_schedule, written_fault
from lab.plan.schedules.waited_faults import after_waits, whole_ms
from lab.plan.topology import topology_of
from lab.systems.registry import driver_of
from nemesis.catalogue import effects_of
from nemesis.effects import Need

QUIET: Final = Duration.seconds(2)
"""The time without faults that stays before the first fault, between two faults, and after the last one."""
ELECTION: Final = Duration.seconds(15)
"""The time that stays after the last fault unless the system elects quickly."""
MUCH_SHORTER: Final = 0.75
"""A plan that takes at most this share of the time is tried before those with fewer faults."""
NEIGHBOURS: Final = (2, 5)
"""How many faults stay before and after those that are suspected of a failure."""
LEAST_LOAD: Final = {"clients": 4, "late_clients": 0, "consumers": 1}
"""The smallest load; a run in which nothing is consumed would prove nothing. The number of client hosts is reduced
separately, because it matters to partitions between them."""
LEAST_CLUSTER: Final = {"groups": 1, "namesrvs": 1, "replicas": 3}
LOAD_GATES: Final = ("send_ok", "deliveries", "warm_send_ok", "recovered_send_ok", "attempts_per_fault")


def written_out(plan: Plan, seed: int, waits: Sequence[Wait] = ()) -> Plan:
    """Return the same plan with every fault listed explicitly, including those that were drawn at random.

    A listed fault keeps its time and its length, so those that the `waits` of a run have given it are written down.
    """
    if episodes_of(plan) and not plan.nemesis.faults:
        return replace(plan, text="", versions={})
    steps = [
        FaultStep(
            kind=fault.spec,
            at=Duration(fault.delay_ns if fault.after or fault.during else fault.at_ns),
            id=fault.id,
            lasting=None if fault.heal_ns is None else Duration(fault.heal_ns - fault.at_ns),
            after=fault.after,
            during=fault.during,
            until=fault.until,
            sends=fault.sends,
            outlasts=fault.outlasts,
            episode_leader=fault.episode_leader,
            await_recovery=fault.await_recovery,
            await_service=None if fault.await_service_ns is None else Duration(fault.await_service_ns),
            **command_keys(fault.command),
        )
        for fault in after_waits(fault_schedule(plan, seed), waits)
    ]
    nemesis = Nemesis(skip_missed=plan.nemesis.skip_missed, first_leader=plan.nemesis.first_leader)
    time_limit = Duration(plan.time_limit.ns + sum(whole_ms(wait.ns) for wait in waits if wait.fault))
    return replace(plan, text="", time_limit=time_limit, fault=tuple(steps), nemesis=nemesis, versions={})


def smaller(plan: Plan, *, keeps_pauses: bool = False) -> Iterator[Plan]:
    """Yield plans that are smaller than a written-out one, beginning with those that save most.

    `keeps_pauses` is for faults that a system promises to survive only if it has recovered from the one before.
    """
    plan = in_milliseconds(_without_raised_gates(plan))
    if episodes_of(plan):
        yield from _fewer_episodes(plan)
        yield from fewer_clients(plan)
        return
    shorteners = (trimmed,) if keeps_pauses else (closer, trimmed)
    healers = () if keeps_pauses and _ends_with_lone_fault(plan) else (healed_sooner,)
    shorter_plans = [shorter for shorten in (*shorteners, *healers) if (shorter := shorten(plan)) is not plan]
    length = _needed_limit(plan) if plan.is_open_ended else plan.time_limit  # such a load lasts as long as its faults
    much_shorter = [shorter for shorter in shorter_plans if shorter.time_limit.ns <= MUCH_SHORTER * length.ns]
    for shorter in much_shorter:
        yield from _with(shorter, _least_load(plan), LEAST_CLUSTER)
        yield shorter
    # A plan with fewer faults has as little time between them as this one has. The pauses between faults that wait
    # for each other stay, since nothing has shown yet that the failure does not need them.
    tighten = next((shorter for shorter in shorteners if shorter(plan) is plan), _as_it_is)
    yield from map(trimmed if plan.is_open_ended else tighten, fewer_faults(plan))
    if plan.aging.is_wanted:
        yield replace(plan, aging=Plan().aging)
    yield from (shorter for shorter in shorter_plans if shorter not in much_shorter)
    yield from _with(plan, _least_load(plan), LEAST_CLUSTER)
    yield from fewer_clients(plan)


def _without_raised_gates(plan: Plan) -> Plan:
    """Return the plan without the gates that demand more load than usual. A violation counts without them, and a
    shorter run would wait for them, or be refused."""
    usual = Gates(**plan.load.declared.gates)
    gates = {
        name: value
        for name, value in plan.judge.gates.items()
        if name not in LOAD_GATES or value <= getattr(usual, name)
    }
    return replace(plan, judge=replace(plan.judge, gates=gates))


# --- time


def closer(plan: Plan) -> Plan:
    """Return the plan with shorter times between its faults, but at least `QUIET`. Overlapping faults are moved
    together."""
    end_ns = 0
    saved_ns = 0
    steps = []
    for begin, step in sorted(zip(_begins(plan), plan.fault, strict=True), key=lambda timed: timed[0]):
        idle_ns = max(0, begin - end_ns - QUIET.ns)
        saved_ns += idle_ns
        end_ns = max(end_ns, begin + _lasting_ns(step))
        steps.append(_earlier(step, min(idle_ns, step.at.ns) if _awaited(step) else saved_ns))
    return _ended(plan, steps)


def trimmed(plan: Plan) -> Plan:
    """Return the plan with less time before its first fault and after its last."""
    saved_ns = max(0, min(_begins(plan), default=0) - QUIET.ns)
    return _ended(plan, [step if _awaited(step) else _earlier(step, saved_ns) for step in plan.fault])


def healed_sooner(plan: Plan) -> Plan:
    """Return the plan in which a fault that long outlasts all others, such as a flipped bit, ends soon after them."""
    timed = sorted(zip(_begins(plan), plan.fault, strict=True), key=lambda pair: pair[0] + _lasting_ns(pair[1]))
    if len(timed) < 2:
        return plan
    (before_begin, before), (begin, last) = timed[-2:]
    lasting_ns = max(0, before_begin + _lasting_ns(before) - begin) + ELECTION.ns
    if lasting_ns >= _lasting_ns(last):
        return plan
    return _ended(plan, [replace(step, lasting=Duration(lasting_ns)) if step is last else step for step in plan.fault])


def _ends_with_lone_fault(plan: Plan) -> bool:
    """Whether the fault that ends last begins after all others are healed. It may have to last until another node
    leads: a leader that has lost data and returns sooner takes that data from its followers."""
    spans = sorted((begin + _lasting_ns(step), begin) for step, begin in zip(plan.fault, _begins(plan), strict=True))
    return all(end <= spans[-1][1] for end, _ in spans[:-1])


def _as_it_is(plan: Plan) -> Plan:
    return plan


def _earlier(step: FaultStep, saved_ns: int) -> FaultStep:
    return replace(step, at=Duration(step.at.ns - saved_ns))


def _awaited(step: FaultStep) -> str:
    return step.after or step.during


def _lasting_ns(step: FaultStep) -> int:
    """Return how long a fault lasts at least."""
    return step.lasting.ns if step.lasting and not step.until else 0


def _begins(plan: Plan) -> list[int]:
    """Return the earliest time at which each listed fault can begin."""
    earlier: dict[str, FaultPlan] = {}
    return [written_fault(plan, number, earlier)[0].at_ns for number in range(len(plan.fault))]


def _needed_limit(plan: Plan) -> Duration:
    """Return the shortest time limit that leaves the cluster time to serve again after the last fault."""
    ends_ns = [begin + _lasting_ns(step) for step, begin in zip(plan.fault, _begins(plan), strict=True)]
    end_ns = max(ends_ns, default=0)  # a plan that ages its stores may fail without any fault
    is_quick = driver_of(plan).elects_quickly or plan.is_open_ended  # the latter's load waits by itself
    whole_s = -(-(end_ns + (QUIET if is_quick else ELECTION).ns) // NS_PER_S)
    return max(min(MIN_TIME_LIMIT, plan.time_limit), Duration.seconds(whole_s))


def _ended(plan: Plan, steps: Sequence[FaultStep]) -> Plan:
    """Return the plan with these faults and a time limit soon after the last one; the same plan if that saves
    nothing."""
    if not steps:
        return plan
    moved = replace(plan, fault=tuple(steps))
    limit = _needed_limit(moved)
    return replace(moved, time_limit=limit) if limit < plan.time_limit else plan


# --- faults


def fewer_faults(plan: Plan) -> Iterator[Plan]:
    """Yield the plan with one half of its faults, then without a quarter of them, and so on down to one fault. Later
    faults are removed first, because they rarely matter."""
    faults = plan.fault
    if len(faults) > 1:
        half = len(faults) // 2
        yield _with_only(plan, faults[:half])
        yield _with_only(plan, faults[half:])
    part_count = 4
    while part_count < 2 * len(faults):
        parts = min(part_count, len(faults))
        cuts = [len(faults) * part // parts for part in range(parts + 1)]
        for begin, end in reversed(list(pairwise(cuts))):
            yield _with_only(plan, faults[:begin] + faults[end:])
        part_count *= 2
    if len(faults) == 1:
        yield replace(plan, fault=())


def around(plan: Plan, suspects: Collection[str]) -> Iterator[Plan]:
    """Yield the plan with only the faults that have these ids and their neighbours: a few of them, then more."""
    if episodes_of(plan):
        yield from _suspected_episodes(plan, suspects)
        return
    places = [place for place, step in enumerate(plan.fault) if step.id in suspects]
    for reach in NEIGHBOURS if places else ():
        kept = plan.fault[max(0, places[0] - reach) : places[-1] + reach + 1]
        if 2 * len(kept) <= len(plan.fault):
            yield trimmed(_with_only(plan, kept))


def last_crashes(plan: Plan) -> Iterator[Plan]:
    """Yield the plan with only its last crash at a file operation, which has often ended the run; then with the crash
    whose recovery that one met, alone and together. Each keeps the steps that came during its wait."""
    crashes = [step for step in plan.fault if _waits_for_file(step)]
    first = [step for step in crashes if step.id == crashes[-1].during]
    for chosen in (crashes[-1:], first, [*first, crashes[-1]] if first else []):
        kept = [step for step in plan.fault if any(_comes_with(step, crash) for crash in chosen)]
        if 0 < len(kept) < len(plan.fault):
            yield trimmed(_with_only(plan, kept))


def _waits_for_file(step: FaultStep) -> bool:
    return effects_of(step.kind).has(Need.WATCHED_FILES)


def _comes_with(step: FaultStep, crash: FaultStep) -> bool:
    """Return whether a step is this crash, or counts its time from the same event and may provoke its moment."""
    return _waits_for_file(crash) and (step.after, step.during) == (crash.after, crash.during) and step.at >= crash.at


def _with_only(plan: Plan, kept: Sequence[FaultStep]) -> Plan:
    """Return the plan with only these faults, each at its time.

    One that waited for a removed fault waits for a remaining one instead, so that the same faults overlap as before.
    """
    if not plan.is_open_ended:
        return replace(plan, fault=tuple(kept))
    begins = {step.id: begin for step, begin in zip(plan.fault, _begins(plan), strict=True)}
    after_of = {step.id: step.after for step in plan.fault}
    steps: list[FaultStep] = []
    ends = {step.id: begins[step.id] + _lasting_ns(step) for step in kept}
    for step in kept:
        begin = begins[step.id]
        earlier = [other.id for other in steps]
        if _awaited(step) in ("", *earlier):
            steps.append(step)
        elif waiting := [moved for old, moved in zip(kept, steps, strict=False) if _comes_with(step, old)]:
            at = Duration(waiting[0].at.ns + begin - begins[waiting[0].id])
            steps.append(replace(step, after=waiting[0].after, during=waiting[0].during, at=at))
        elif not earlier:
            steps.append(replace(step, after="", during="", at=Duration(begin)))
        else:
            last = step.after
            while last and last not in earlier:  # the fault whose healing it waited for through the removed ones
                last = after_of[last]
            last = last or max(earlier, key=ends.__getitem__)
            if ends[last] <= begin:
                steps.append(replace(step, after=last, during="", at=Duration(begin - ends[last])))
            else:
                steps.append(replace(step, after="", during=last, at=Duration(max(0, begin - begins[last]))))
    less = replace(plan, fault=tuple(_ending_without_removed(step, steps) for step in steps))
    return replace(less, time_limit=max(plan.time_limit, _needed_limit(less)))


def _ending_without_removed(step: FaultStep, kept: Sequence[FaultStep]) -> FaultStep:
    """Return the step with an end that depends on no removed fault."""
    ids = {other.id for other in kept}
    until = step.until if step.until in (*REACTIONS, *ids) else ""
    less = replace(step, until=until, outlasts=tuple(name for name in step.outlasts if name in ids))
    return step if less == step else replace(less, lasting=step.lasting or QUIET)


# --- clients and nodes


def fewer_clients(plan: Plan) -> Iterator[Plan]:
    """Yield the plan with the smallest number of one kind of client or node after the other."""
    for key, least in {"hosts": 1, **_least_load(plan)}.items():
        yield from _with(plan, {key: least}, {})
    for key, least in LEAST_CLUSTER.items():
        yield from _with(plan, {}, {key: least})


def _least_load(plan: Plan) -> Mapping[str, int]:
    """Return the smallest numbers of clients. Without messages, each node keeps one that writes and one that reads."""
    return LEAST_LOAD if plan.load.sends_messages else {"clients": 2 * plan.cluster.replicas}


def _with(plan: Plan, load: Mapping[str, int], cluster: Mapping[str, int]) -> Iterator[Plan]:
    less = replace(plan, load=_less(plan.load, load), cluster=_less(plan.cluster, cluster))
    if less != plan:
        yield less


def _less(table: Any, least: Mapping[str, int]) -> Any:
    """Return the table with each of these values reduced to at most the given number."""
    return replace(table, **{key: min(value, getattr(table, key)) for key, value in least.items()})


# --- text


def render_faults(plan: Plan) -> str:
    """Return the plan's time limit and its faults in one line."""
    return f"{plan.time_limit}: {', '.join(step.kind for step in plan.fault) or 'no fault'}"


def render_step(step: FaultStep) -> str:
    """Return a fault with its times."""
    when = f"at {step.at}"
    if _awaited(step):
        when = f"{step.at} after the {'healing' if step.after else 'beginning'} of {_awaited(step)}"
    parts = [f"{step.kind} {when}"]
    if step.outlasts:
        parts.append(f"beyond {', '.join(step.outlasts)}")
    if step.until:
        parts.append(f"until {step.until}")
    if step.lasting:
        parts.append(f"for {step.lasting}{' at most' if step.until else ''}")
    return " ".join(parts)


def render_size(plan: Plan) -> str:
    """Return the numbers of nodes and clients in one line."""
    load = plan.load
    cluster = plan.cluster
    name_servers = len(topology_of(plan).namesrvs)
    servers = [many(sum(cluster.nodes), "broker"), *([many(name_servers, "name server")] if name_servers else [])]
    clients = [many(load.clients, "producer"), many(load.consumers, "consumer")]
    if not load.sends_messages:
        clients = [many(load.clients, "client")]
    return ", ".join([*servers, *clients, many(load.hosts, "client host")])


# --- Generates the smaller plans of one that consists of episodes. Pure.
#
# Its faults end on outcomes, so there is no time to save, and a step without those that it waits for means nothing.


def _suspected_episodes(plan: Plan, suspects: Collection[str]) -> Iterator[Plan]:
    """Yield a plan with only one episode (a group of dependent faults), for each episode with a fault id in `suspects`.
    A plan that has only one episode yields nothing."""
    episodes = episodes_of(plan)
    for episode in episodes:
        if len(episodes) > 1 and any(step.id in suspects for step in episode):
            yield with_episodes(plan, [episode])


def _fewer_episodes(plan: Plan) -> Iterator[Plan]:
    """Yield smaller variants of a failing plan, the smallest first. An episode is a group of dependent faults."""
    episodes = episodes_of(plan)
    for reduction in (_each_episode_alone, _without_one_episode, _without_one_step):
        for remaining in reduction(episodes):
            yield with_episodes(plan, remaining)


def _each_episode_alone(episodes: Sequence[Steps]) -> Iterator[list[Steps]]:
    """Yield each of several episodes alone: the shortest first, and of equally long ones the latest."""
    if len(episodes) > 1:
        latest_first = episodes[::-1]
        for episode in sorted(latest_first, key=len):
            yield [episode]


def _without_one_episode(episodes: Sequence[Steps]) -> Iterator[list[Steps]]:
    """Yield the episodes without the last one, then without the one before it, and so on."""
    if len(episodes) > 2:  # of two, each has already been tried alone
        for left_out in reversed(episodes):
            yield [episode for episode in episodes if episode is not left_out]


def _without_one_step(episodes: Sequence[Steps]) -> Iterator[list[Steps]]:
    """Yield the episodes without one step, for each step on which no other depends."""
    for index, episode in enumerate(episodes):
        for step in reversed(episode[1:]):  # the first step marks the start of its episode
            if not any(_depends_on(other, step.id) for other in episode):
                yield [*episodes[:index], _episode_without_step(episode, step.id), *episodes[index + 1 :]]


def _depends_on(step: FaultStep, other_id: str) -> bool:
    """Tell whether a fault step would lack its start or its end if the other step were removed from the plan.

    `after`, `during`, `until` and `outlasts` hold ids of steps. A step that outlasts the other still has an end if it
    also outlasts a third step, or has a duration.
    """
    starts_by_other = other_id in (step.after, step.during)
    has_own_duration = step.lasting is not None
    ends_by_other = step.until == other_id or (step.outlasts == (other_id,) and not has_own_duration)
    return starts_by_other or ends_by_other


def _episode_without_step(episode: Steps, step_id: str) -> list[FaultStep]:
    """Return the episode without this step. Its id is also removed from the ids that other steps must outlast."""
    kept = [step for step in episode if step.id != step_id]
    return [replace(step, outlasts=tuple(other for other in step.outlasts if other != step_id)) for step in kept]
