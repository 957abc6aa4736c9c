"""The action ``deploy``: consumers stop cleanly, are added, are removed, or are restarted one after the other."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.fault import UNKNOWN_OUTCOME, Done, MissedError, Proof, UnsupportedError
from nemesis.injectors.consumer_deployments import (
    CHANGE_S,
    DEPLOY,
    ConsumerChange,
    Consumers,
    Deployment,
    Duty,
    Member,
    Presence,
)
from nemesis.interference import InterferenceWatch
from nemesis.kind import Kind, Option
from nemesis.parsing.option_values import CatalogueError, unknown_word
from nemesis.parsing.request import FaultSpec, Request
from nemesis.waiting import RepeatUntilTimeout, poll
from nemesis.world import NodeState, World

_ConsumerThreads = list[Member]
"""One consumer application: its threads, each a member of a consumer group. They share a host."""


class Deploy:
    """Changes consumers one at a time, and waits until their members report it.

    During another fault the brokers may be unable to answer a new member. Its start then counts as the proof.
    """

    kind = DEPLOY

    def __init__(self, asked: str, deployment: Deployment) -> None:
        """`asked` is the step's text for the history, such as "stop,group=readers"."""
        self.asked = asked
        self.deployment = deployment
        self.permanent = deployment.change is not ConsumerChange.STOP  # only a stop is undone by a healing
        self._changed_members: list[Member] = []
        self._all_confirmed = True  # so far, every member has confirmed its change
        self._proof = Proof.of(True)  # until a member fails to report

    def chosen_consumers(self, world: World) -> list[list[Member]]:
        """Return the consumers that this step would change now, each as the list of its threads (members).

        A rolling restart (`ROLL`) takes all candidates, and any other change the first suitable one. Raises MissedError
        if there is none, or if the brokers would refuse the step's new subscription filter.
        """
        change = self.deployment.change
        self._check_new_subscription_allowed(_consumers(world))
        members = self._members_of_named_group(world)
        candidates = _candidates_for(change, members)
        if change is ConsumerChange.ROLL and candidates:
            return candidates
        return [_first_changeable_or_raise(world, change, candidates, all_members=members)]

    def _members_of_named_group(self, world: World) -> list[Member]:
        """Return the members of the consumer group that the step names, or of all groups if it names none."""
        group = self.deployment.group
        return [member for member in _consumers(world).members() if not group or member.group == group]

    async def inject(self, world: World, fault_id: str) -> Done:
        """Stop, add, remove or restart consumers, one at a time. Raises MissedError if no consumer can be changed.

        If a rolling restart brings a new subscription filter, consumers that are not running get it, too.
        """
        del fault_id
        consumer_control = _consumers(world)
        await self._await_changeable_consumer(world)
        async with consumer_control.lock:
            chosen_consumers = self.chosen_consumers(world)  # raises if there are none
            begun_ns = world.now_ns()
            self._update_subscription_of_inactive_consumers(consumer_control)
            for consumer in chosen_consumers:
                await self._change_consumer(world, consumer)
        return self._summary(begun_ns, done_ns=world.now_ns())

    async def _await_changeable_consumer(self, world: World) -> None:
        """Wait, up to a timeout, until there is a consumer that this step can stop, add, remove or restart.

        Do not wait if the test plan skips steps that have no target.
        """
        may_be_skipped = world.ledger.skips_missed
        if not may_be_skipped:
            timeout_s = world.patience.moment_s
            await poll(world, lambda: self._can_change_a_consumer(world), timeout_s)

    def _update_subscription_of_inactive_consumers(self, consumers: Consumers) -> None:
        """If this step rolls out a new subscription filter, also give it to the consumer threads that are not running.

        The rolling restart does not reach them, but they may join their groups later.
        """
        has_new_filter = bool(self.deployment.labels)
        if self.deployment.change is ConsumerChange.ROLL and has_new_filter:
            consumers.order(self._with_filter(consumers, _absent_members(consumers)))

    def _summary(self, begun_ns: int, done_ns: int) -> Done:
        """Describe for the history which consumers this step has changed."""
        threads = [member.thread for member in self._changed_members]
        evidence: dict[str, object] = {"threads": threads, "all_answered": self._all_confirmed}
        return Done(
            targets=self._changed_hosts(),
            what=self._description(),
            evidence=evidence,
            t_begun_ns=begun_ns,
            t_done_ns=done_ns,
        )

    async def prove_injected(self, world: World) -> Proof:
        """Return the result that `inject` stored: whether each changed consumer confirmed that it joined or left."""
        del world
        return self._proof

    async def heal(self, world: World) -> Done:
        """Restart the consumer that this step has stopped. Other changes (add, remove, roll) are `permanent`."""
        self._proof = Proof.of(True)  # the result for `prove_healed`, unless the restart below replaces it
        if self.permanent or not self._changed_members:
            return Done((), "nothing to heal", world.now_ns())
        await self._restart_stopped_members(world)  # clears `_all_confirmed` if a thread does not confirm
        description = f"started {self._consumers_text()} again"
        return Done(self._changed_hosts(), description, world.now_ns(), evidence={"all_answered": self._all_confirmed})

    async def _restart_stopped_members(self, world: World) -> None:
        """Make the members that this step has stopped join their groups again, and wait for that."""
        consumers = _consumers(world)
        threads = {member.thread for member in self._changed_members}
        async with consumers.lock:
            # They are looked up again, since another step may have changed their filters.
            stopped_members = [member for member in consumers.members() if member.thread in threads]
            await self._join_or_leave_groups(world, stopped_members, Duty.CONSUMING)

    async def prove_healed(self, world: World) -> Proof:
        """Return the result that `heal` stored: whether the stopped consumer confirmed that it rejoined its groups."""
        del world
        return self._proof

    def _check_new_subscription_allowed(self, consumers: Consumers) -> None:
        """Raise MissedError if the brokers would refuse the new subscription filter, a set of message labels.

        Some brokers do not let two consumer groups subscribe to the same label.
        """
        brokers_allow_overlap = not consumers.filters_are_disjoint
        if brokers_allow_overlap:
            return
        for member in consumers.members():
            shared_labels = [label for label in member.labels or () if label in self.deployment.labels]
            if shared_labels and member.group != self._group_to_refilter(consumers):
                raise MissedError(f"the group {member.group} still has the label {shared_labels[0]}")

    def _group_to_refilter(self, consumers: Consumers) -> str:
        """Return the consumer group that gets the step's new filter: the named one, or else the first."""
        return self.deployment.group or consumers.members()[0].group

    async def _can_change_a_consumer(self, world: World) -> bool:
        """Return whether a consumer can be changed now. Another step may have to be healed first."""
        try:
            return bool(self.chosen_consumers(world))
        except MissedError:
            return False

    async def _change_consumer(self, world: World, members: Sequence[Member]) -> None:
        """Stop, remove, add or restart (roll) one consumer, whose threads are `members`."""
        self._changed_members += members  # for the history and the healing
        change = self.deployment.change
        # Stop, remove and roll: leave the groups. A STOPPED consumer will return; a SPARE one only if it is added.
        if change is not ConsumerChange.ADD:
            await self._join_or_leave_groups(
                world, members, Duty.SPARE if change is ConsumerChange.REMOVE else Duty.STOPPED
            )
        # Add and roll: join the groups, with the step's new subscription filter if it has one.
        if change in (ConsumerChange.ADD, ConsumerChange.ROLL):
            await self._join_or_leave_groups(world, self._with_filter(_consumers(world), members), Duty.CONSUMING)

    def _with_filter(self, consumers: Consumers, members: Sequence[Member]) -> list[Member]:
        """Return the members, with the step's new subscription filter (`labels`) set on those of the chosen group."""
        labels = self.deployment.labels
        group = self._group_to_refilter(consumers)
        updated_members = []
        for member in members:
            reads_filtered_topic = member.labels is not None
            gets_filter = bool(labels) and member.group == group and reads_filtered_topic
            updated_members.append(replace(member, labels=labels) if gets_filter else member)
        return updated_members

    async def _join_or_leave_groups(self, world: World, members: Sequence[Member], duty: Duty) -> None:
        """Tell a consumer's threads (`members`) to join their groups (`Duty.CONSUMING`) or to leave, and wait for that.

        Each wait returns the thread states that pass verification. `_all_confirmed` is stricter: it is also cleared if
        threads that have started, but not yet joined, had to be accepted.
        """
        consumers = _consumers(world)
        interference = InterferenceWatch(world)  # notices other faults from now on
        consumers.order([replace(member, duty=duty) for member in members])
        if duty is Duty.CONSUMING:
            accepted_states = await _await_joining(world, members, interference)
        else:
            accepted_states = await _await_leaving(world, members)
        if not _all_report(consumers, members, accepted_states):
            self._all_confirmed = False
            self._record_missing_report(members[0], duty, is_host_up=_are_hosts_running(world, members))
        elif Presence.STARTING in accepted_states:  # another fault was active, so starting without joining sufficed
            self._all_confirmed = False

    def _record_missing_report(self, member: Member, duty: Duty, *, is_host_up: bool) -> None:
        """Record in the step's verification result (`_proof`) that a consumer did not confirm joining or leaving.

        If its host is up, the verification fails. If another fault has stopped the host, the step is not to blame: it
        passes with a note that the outcome is unknown.
        """
        has_earlier_problem = bool(self._proof.evidence)  # only failures and unknown outcomes add evidence
        if is_host_up:
            verb = "join" if duty is Duty.CONSUMING else "leave"
            reason = f"consumer {member.consumer} did not {verb} its group within {CHANGE_S:g} s"
            self._proof = Proof.of(False, reason=reason)
        elif not has_earlier_problem:
            self._proof = Proof.of(True, **{UNKNOWN_OUTCOME: f"{member.host} was killed or paused"})

    def _changed_hosts(self) -> tuple[str, ...]:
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
    """Return the interface that starts and stops the lab's consumers. Raises UnsupportedError without them."""
    if world.consumers is None:
        raise UnsupportedError(f"{DEPLOY}: the lab's own consumers do not run in this cluster")
    return world.consumers


async def _await_joining(world: World, members: Sequence[Member], interference: InterferenceWatch) -> set[Presence]:
    """Wait until consumer threads (`members`) have joined their groups, their host is down, or the time is up.

    Return the thread states that count as success. That is JOINED, and also STARTING if another fault has interfered
    and an election's time has passed, since the brokers may then be unable to answer.
    """
    accepted_states = {Presence.JOINED}
    election_over_ns = world.now_ns() + world.patience.elect_s * 1e9
    async for _ in RepeatUntilTimeout(world, timeout_s=CHANGE_S):
        if interference.has_seen() and world.now_ns() > election_over_ns:
            accepted_states = {Presence.JOINED, Presence.STARTING}
        if _all_report(_consumers(world), members, accepted_states) or not _are_hosts_running(world, members):
            break
    return accepted_states


async def _await_leaving(world: World, members: Sequence[Member]) -> set[Presence]:
    """Wait until consumer threads (`members`) have left their groups, their host is down, or the time is up.

    Return the thread states that count as success, as `_await_joining` does; here always only LEFT.
    """
    accepted_states = {Presence.LEFT}
    async for _ in RepeatUntilTimeout(world, timeout_s=CHANGE_S):
        if _all_report(_consumers(world), members, accepted_states) or not _are_hosts_running(world, members):
            break
    return accepted_states


def _candidates_for(change: ConsumerChange, members: Sequence[Member]) -> list[_ConsumerThreads]:
    """Return the spare consumers if one is to be added, and the consuming ones for any other change."""
    duty = Duty.SPARE if change is ConsumerChange.ADD else Duty.CONSUMING
    return _grouped_by_consumer([member for member in members if member.duty is duty])


def _first_changeable_or_raise(
    world: World, change: ConsumerChange, candidates: Sequence[_ConsumerThreads], all_members: Sequence[Member]
) -> _ConsumerThreads:
    """Return the first candidate consumer that is on a running host, and whose change leaves no consumer group empty.

    A consumer is a list of threads, each a group member. Raises MissedError (no suitable target) if none qualifies.
    """
    for consumer in candidates:
        must_stay = change is ConsumerChange.REMOVE and _would_empty_a_group(consumer, all_members)
        if _are_hosts_running(world, consumer) and not must_stay:
            return consumer
    raise MissedError(_why_impossible(change, has_candidates=bool(candidates)))


def _why_impossible(change: ConsumerChange, *, has_candidates: bool) -> str:
    """Return the error message for a change that found no suitable consumer."""
    if change is ConsumerChange.ADD:
        return "no spare consumer is left"
    if change is ConsumerChange.REMOVE and has_candidates:
        return "each consumer is down, or is the last one of its group"
    return "no consumer is running"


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
    """Return the consumer threads that are stopped, removed or not yet added."""
    return [member for member in consumers.members() if member.duty is not Duty.CONSUMING]


def _would_empty_a_group(leaving: Sequence[Member], members: Sequence[Member]) -> bool:
    """Return whether removing the consumer threads `leaving` would leave a consumer group without members.

    Stopped members count, since they will return. Spare ones (removed, or not yet added) do not.
    """
    groups_with_members = {
        member.group for member in members if member.duty is not Duty.SPARE and member not in leaving
    }
    return any(member.group not in groups_with_members for member in leaving)


def _parse_deploy(request: Request) -> FaultSpec:
    """Return the step for a text such as ``deploy:roll,filter=paid+packed``."""
    deployment = Deployment(_parse_change(request), request.options.get("group", ""), _filter_labels(request))
    _check_deployment(request, deployment)
    return request.spec_without_nodes(partial(Deploy, deployment=deployment))


def _parse_change(request: Request) -> ConsumerChange:
    """Return the change that follows the colon, as in ``deploy:roll``. Raises CatalogueError if it is unknown."""
    name = request.target_selector
    known_names = [change.value for change in ConsumerChange]
    if name not in known_names:
        raise unknown_word(request.text, "change", name, known_names)
    return ConsumerChange(name)


def _filter_labels(request: Request) -> tuple[str, ...]:
    """Return the distinct labels in an option such as ``filter=paid+packed``; none without that option."""
    if "filter" not in request.options:
        return ()
    return tuple(dict.fromkeys(request.options["filter"].split("+")))


def _check_deployment(request: Request, deployment: Deployment) -> None:
    """Raise CatalogueError if the group or a label of the filter is empty, or if the change takes no filter."""
    if request.options.get("group") == "" or "" in deployment.labels:
        raise CatalogueError(f"{request.text}: a name is missing; write group=NAME or filter=LABEL+LABEL")
    if deployment.labels and deployment.change not in (ConsumerChange.ROLL, ConsumerChange.ADD):
        raise CatalogueError(f"{request.text}: only roll and add take a filter")


DEPLOY_KIND: Final = Kind(
    word=DEPLOY,
    phrase="change of the consumers",
    phrases_by_word={
        "stop": "stop of a consumer",
        "remove": "removal of a consumer",
        "add": "start of a further consumer",
        "roll": "rolling restart of the consumers",
    },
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
