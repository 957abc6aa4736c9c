"""The step deploy: consumers stop cleanly, are added, are removed, or are restarted one after the other."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from nemesis.consumer_lever import DEPLOY, ConsumerChange, Consumers, Deployment, Duty, Member, Presence
from nemesis.effects import Effect, Effects, Need
from nemesis.fault import UNKNOWN_OUTCOME, Done, MissedError, Proof, UnsupportedError
from nemesis.interference import InterferenceWatch
from nemesis.kind import Kind, Option
from nemesis.option_values import CatalogueError, unknown_word
from nemesis.request import FaultSpec, Request
from nemesis.waiting import RepeatUntilTimeout, poll
from nemesis.world import NodeState, World

CHANGE_S: Final = 60.0
"""How long a member may take to leave or to join. Kafka waits 45 s for a member that has vanished."""


class Deploy:
    """Changes consumers one at a time, and waits until their members report it.

    During another fault the brokers may be unable to answer a new member. Its start then counts as the proof.
    """

    kind = DEPLOY

    def __init__(self, asked: str, deployment: Deployment) -> None:
        self.asked = asked
        self.deployment = deployment
        self.permanent = deployment.change is not ConsumerChange.STOP
        self._changed_members: list[Member] = []
        self._all_answered = True  # no member has joined without an answer, or failed to report
        self._proof = Proof.of(True)

    def chosen_consumers(self, world: World) -> list[list[Member]]:
        """Return the consumers that this step would change now, each as the list of its threads (members).

        A roll takes all, and any other change the first suitable one. Raises MissedError if there is none.
        """
        change = self.deployment.change
        self._require_free_labels(_consumers(world))
        members = [member for member in _consumers(world).members() if self.deployment.group in ("", member.group)]
        required_duty = Duty.SPARE if change is ConsumerChange.ADD else Duty.CONSUMING
        candidates = _grouped_by_consumer([member for member in members if member.duty is required_duty])
        if change is ConsumerChange.ROLL and candidates:
            return candidates
        return [_first_changeable(world, change, candidates, members)]

    async def inject(self, world: World, fault_id: str) -> Done:
        """Stop, add, remove or restart consumers, one at a time. Raises MissedError if no consumer can be changed."""
        del fault_id
        consumers = _consumers(world)
        if not world.ledger.skips_missed:  # the plan does not allow the step to be skipped
            await poll(world, lambda: self._can_change_a_consumer(world), world.patience.moment_s)
        async with consumers.lock:
            chosen = self.chosen_consumers(world)
            begun_ns = world.now_ns()
            if self.deployment.change is ConsumerChange.ROLL and self.deployment.labels:
                # Stopped and spare members must have the new filter when they join later.
                consumers.order(self._with_filter(consumers, _absent_members(consumers)))
            for members in chosen:
                self._changed_members += members
                await self._change(world, members)
        threads = [member.thread for member in self._changed_members]
        evidence: dict[str, object] = {"threads": threads, "all_answered": self._all_answered}
        return Done(self._hosts(), self._description(), world.now_ns(), evidence, t_begun_ns=begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Return whether all members have reported their changes."""
        del world
        return self._proof

    async def heal(self, world: World) -> Done:
        """Start a stopped consumer again."""
        self._proof = Proof.of(True)
        if self.permanent or not self._changed_members:
            return Done((), "nothing to heal", world.now_ns())
        consumers = _consumers(world)
        threads = {member.thread for member in self._changed_members}
        async with consumers.lock:
            stopped_members = [member for member in consumers.members() if member.thread in threads]
            await self._order_and_await(world, stopped_members, Duty.CONSUMING)
        description = f"started {self._consumers_text()} again"
        return Done(self._hosts(), description, world.now_ns(), {"all_answered": self._all_answered})

    async def prove_healed(self, world: World) -> Proof:
        """Return whether the members have reported their return."""
        del world
        return self._proof

    def _require_free_labels(self, consumers: Consumers) -> None:
        """Raise MissedError if the brokers would refuse the step's filter, since it overlaps with another group's."""
        if not consumers.filters_are_disjoint:
            return
        for member in consumers.members():
            taken = [label for label in member.labels or () if label in self.deployment.labels]
            if taken and member.group != self._filtered_group(consumers):
                raise MissedError(f"the group {member.group} still has the label {taken[0]}")

    def _filtered_group(self, consumers: Consumers) -> str:
        """Return the consumer group that gets the step's new filter: the named one, or else the first."""
        return self.deployment.group or consumers.members()[0].group

    async def _can_change_a_consumer(self, world: World) -> bool:
        """Return whether a consumer can be changed now. Another step may have to be healed first."""
        try:
            return bool(self.chosen_consumers(world))
        except MissedError:
            return False

    async def _change(self, world: World, members: Sequence[Member]) -> None:
        """Make the threads of one consumer leave their groups (stop, remove), join them (add), or do both (roll)."""
        change = self.deployment.change
        if change is not ConsumerChange.ADD:
            await self._order_and_await(world, members, Duty.SPARE if change is ConsumerChange.REMOVE else Duty.STOPPED)
        if change in (ConsumerChange.ADD, ConsumerChange.ROLL):
            await self._order_and_await(world, self._with_filter(_consumers(world), members), Duty.CONSUMING)

    def _with_filter(self, consumers: Consumers, members: Sequence[Member]) -> list[Member]:
        """Return the members, with the step's new subscription filter (`labels`) set on those of the chosen group."""
        labels = self.deployment.labels
        group = self._filtered_group(consumers)
        updated_members = []
        for member in members:
            reads_filtered_topic = member.labels is not None
            gets_filter = bool(labels) and member.group == group and reads_filtered_topic
            updated_members.append(replace(member, labels=labels) if gets_filter else member)
        return updated_members

    async def _order_and_await(self, world: World, members: Sequence[Member], duty: Duty) -> None:
        """Order the threads of one consumer to join or leave their groups, as `duty` says, and wait for their reports.

        During another fault the brokers may not answer, so after a while a joining member only has to have started.
        """
        consumers = _consumers(world)
        interference = InterferenceWatch(world)
        consumers.order([replace(member, duty=duty) for member in members])
        is_joining = duty is Duty.CONSUMING
        accepted_states = {Presence.JOINED if is_joining else Presence.LEFT}
        strict_until_ns = world.now_ns() + world.patience.elect_s * 1e9
        async for _ in RepeatUntilTimeout(world, CHANGE_S):
            if interference.has_seen() and is_joining and world.now_ns() > strict_until_ns:
                accepted_states.add(Presence.STARTING)
            if _all_report(consumers, members, accepted_states) or not _are_hosts_running(world, members):
                break
        if not _all_report(consumers, members, accepted_states):
            self._all_answered = False
            self._record_missing_report(world, members, duty)
        elif Presence.STARTING in accepted_states:
            self._all_answered = False

    def _record_missing_report(self, world: World, members: Sequence[Member], duty: Duty) -> None:
        """Fail the step's proof, since a consumer has not confirmed that it joined or left.

        If its host is down, the outcome is recorded as unknown instead, unless an earlier problem is recorded.
        """
        if _are_hosts_running(world, members):
            verb = "join" if duty is Duty.CONSUMING else "leave"
            reason = f"consumer {members[0].consumer} did not {verb} its group within {CHANGE_S:g} s"
            self._proof = Proof.of(False, reason=reason)
        elif not self._proof.evidence:
            self._proof = Proof.of(True, **{UNKNOWN_OUTCOME: f"{members[0].host} was killed or paused"})

    def _hosts(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(member.host for member in self._changed_members))

    def _consumers_text(self) -> str:
        """Return the changed consumers in words, such as "consumers 1, 2 of readers"."""
        numbers = dict.fromkeys(str(member.consumer) for member in self._changed_members)
        names = f"{'consumer' if len(numbers) == 1 else 'consumers'} {', '.join(numbers)}"
        return f"{names} of {self.deployment.group}" if self.deployment.group else names

    def _description(self) -> str:
        """Return what the step did, such as "restarted consumers 1, 2 with the filter paid or packed"."""
        text = f"{_PAST_TENSE[self.deployment.change]} {self._consumers_text()}"
        return f"{text} with the filter {' or '.join(self.deployment.labels)}" if self.deployment.labels else text


_PAST_TENSE: Final = {
    ConsumerChange.ROLL: "restarted",
    ConsumerChange.STOP: "stopped",
    ConsumerChange.ADD: "added",
    ConsumerChange.REMOVE: "removed",
}


def _consumers(world: World) -> Consumers:
    if world.consumers is None:
        raise UnsupportedError(f"{DEPLOY}: the lab's own consumers do not run in this cluster")
    return world.consumers


def _first_changeable(
    world: World, change: ConsumerChange, consumers: Sequence[list[Member]], all_members: Sequence[Member]
) -> list[Member]:
    """Return the first consumer whose host runs and whose change leaves no group empty. Raises MissedError."""
    is_removal = change is ConsumerChange.REMOVE
    for consumer in consumers:
        must_stay = is_removal and _would_empty_a_group(consumer, all_members)
        if _are_hosts_running(world, consumer) and not must_stay:
            return consumer
    if is_removal and consumers:
        raise MissedError("each consumer is down, or is the last one of its group")
    raise MissedError("no spare consumer is left" if change is ConsumerChange.ADD else "no consumer is running")


def _are_hosts_running(world: World, members: Sequence[Member]) -> bool:
    return all(world.processes.state(member.host) is NodeState.RUNNING for member in members)


def _all_report(consumers: Consumers, members: Sequence[Member], states: set[Presence]) -> bool:
    """Return whether each of these group members has reported one of the `states`, such as joined or left."""
    return all(consumers.presence(member) in states for member in members)


def _grouped_by_consumer(members: Sequence[Member]) -> list[list[Member]]:
    """Return one list of members for each consumer, in the order of the consumers' numbers."""
    by_consumer: dict[int, list[Member]] = {}
    for member in members:
        by_consumer.setdefault(member.consumer, []).append(member)
    return [by_consumer[number] for number in sorted(by_consumer)]


def _absent_members(consumers: Consumers) -> list[Member]:
    return [member for member in consumers.members() if member.duty is not Duty.CONSUMING]


def _would_empty_a_group(leaving: Sequence[Member], members: Sequence[Member]) -> bool:
    """Return whether a group would have no member left, running or stopped."""
    remaining = {member.group for member in members if member.duty is not Duty.SPARE and member not in leaving}
    return any(member.group not in remaining for member in leaving)


def _parse_deploy(request: Request) -> FaultSpec:
    """Return the step for a text such as ``deploy:roll,filter=paid+packed``."""
    known = [change.value for change in ConsumerChange]
    if request.target_selector not in known:
        raise unknown_word(request.text, "change", request.target_selector, known)
    change = ConsumerChange(request.target_selector)
    options = request.options
    labels = tuple(dict.fromkeys(options["filter"].split("+"))) if "filter" in options else ()
    if "" in (*labels, options.get("group")):
        raise CatalogueError(f"{request.text}: a name is missing; write group=NAME or filter=LABEL+LABEL")
    if labels and change not in (ConsumerChange.ROLL, ConsumerChange.ADD):
        raise CatalogueError(f"{request.text}: only roll and add take a filter")
    deployment = Deployment(change, options.get("group", ""), labels)
    return request.spec(lambda description: Deploy(description, deployment), names=())


DEPLOY_KIND: Final = Kind(
    word=DEPLOY,
    says="the lab's consumers change, as the word behind the colon says. stop: one finishes its messages and leaves "
    "its groups until the healing; remove: one leaves permanently; add: another joins; roll: each leaves and joins "
    "again in turn",
    healing="",
    proven="a member that leaves has closed its client, and a broker has answered a new one; during another fault, "
    "its start is enough",
    example="deploy:roll",
    target=ConsumerChange.ROLL.value,
    options=(
        Option("group", "only the members of this consumer group; by default all", "deploy:stop,group=readers"),
        Option(
            "filter",
            "roll and add: the new members of that group, or of the first, subscribe to these labels",
            "deploy:roll,filter=paid+packed",
        ),
    ),
    effects=Effects.of(Effect.CHANGES_CONSUMERS, permanent=True),
    effects_by_word={
        ConsumerChange.STOP: Effects.of(Effect.CHANGES_CONSUMERS),
        ConsumerChange.ADD: Effects.of(Effect.CHANGES_CONSUMERS, Need.REBALANCING, Need.SPARE_CONSUMER, permanent=True),
        ConsumerChange.REMOVE: Effects.of(Effect.CHANGES_CONSUMERS, Need.REBALANCING, permanent=True),
    },
    parse=_parse_deploy,
)
