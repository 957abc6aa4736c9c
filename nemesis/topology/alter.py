"""The action ``alter``: reconfigures a topic in use without removing messages, and reads the change back."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from nemesis.effects import Effect, Effects
from nemesis.fault import UNKNOWN_OUTCOME, Done, MissedError, Proof, UnsupportedError
from nemesis.injectors.topic_admin import ALTER, TopicAdmin, TopicChange, TopicRequest
from nemesis.interference import InterferenceWatch
from nemesis.kind import Kind
from nemesis.parsing.option_values import unknown_word
from nemesis.parsing.request import FaultSpec, Request
from nemesis.waiting import poll
from nemesis.world import InjectorError, NodeState, World

POLL_INTERVALS_PER_RETRY: Final = 5
"""The pause between two attempts, in units of `ProofTimeouts.poll_s`. Each attempt opens new connections."""


class Alter:
    """Asks for one change and reads it back. Lasts.

    A request that fails is sent again, unless a node is down or another fault is active. In that case an operator could
    not tell whether the change was made, so the step records an unknown outcome. Without such a reason, a change that
    the brokers do not report is not proven.
    """

    kind = ALTER
    permanent = True

    def __init__(self, asked: str, change: TopicChange) -> None:
        """`asked` is the step's text for the history, such as "limit" for ``alter:limit``."""
        self.asked = asked
        self._change = change
        self._proof = Proof.of(False, reason="nothing was requested")  # until `inject` has verified the change

    async def inject(self, world: World, fault_id: str) -> Done:
        """Change the topic through admin requests, and store in `_proof` whether the brokers then report the change.

        Raises MissedError if no leader answers, or if there is nothing to change. Raises UnsupportedError if the
        system's topics cannot be changed.
        """
        del fault_id
        admin = world.topics
        if admin is None:
            raise UnsupportedError(f"{ALTER}: the topics of this system cannot be changed")
        async with admin.lock:
            brokers = await _await_brokers(world, admin)  # waits for leaders
            requests = await admin.requests(self._change)  # only builds them
            begun_ns = world.now_ns()
            other_faults = InterferenceWatch(world)  # another fault excuses a missing confirmation
            last_attempt = await _send_and_read_back(world, admin, requests, brokers, other_faults)
        self._proof, outcome_text = last_attempt.outcome(interference=other_faults.reason)
        return last_attempt.summary(outcome_text, begun_ns)

    async def prove_injected(self, world: World) -> Proof:
        """Return the verification result that `inject` stored when it read the change back from the brokers."""
        del world
        return self._proof

    async def heal(self, world: World) -> Done:
        """Do nothing, since the change of the topic stays."""
        return Done((), "nothing to heal: it is meant to last", world.now_ns())

    async def prove_healed(self, world: World) -> Proof:
        """Return success, since a change of the topic is permanent and leaves no healing to verify."""
        del world
        return Proof.of(True)


async def _send_and_read_back(
    world: World, admin: TopicAdmin, requests: Sequence[TopicRequest], brokers: Sequence[str], watch: InterferenceWatch
) -> _ChangeAttempt:
    """Send the requests for a topic change one by one, and stop at the first that the brokers do not confirm.

    Return the last attempt. In the background, `watch` notices other faults and exits of nodes.
    """
    watching = asyncio.ensure_future(watch.run())
    try:
        for request in requests:
            attempt = _ChangeAttempt(world, admin, request, brokers)
            await attempt.carry_out(watch)
            if not attempt.is_confirmed:
                break
    finally:
        watching.cancel()
    return attempt


async def _await_brokers(world: World, admin: TopicAdmin) -> Sequence[str]:
    """Wait until each replica group of the topic has a leader, and return the topic's brokers.

    Raises MissedError at the timeout.
    """
    brokers: list[str] = []

    async def have_leaders() -> bool:
        """Ask for the brokers, keep them, and return whether each group has a leader."""
        brokers[:] = await admin.brokers()  # empty while a leader is missing
        return bool(brokers)

    if not await poll(world, have_leaders, world.patience.elect_s):
        raise MissedError("no leader answers")
    return brokers


@dataclass(slots=True)
class _ChangeAttempt:
    """One request, from its first sending until the brokers report its value or the time is over."""

    world: World
    admin: TopicAdmin
    request: TopicRequest
    brokers: Sequence[str]
    deadline: float = 0.0  # on the event loop's clock
    is_confirmed: bool = False
    answered_ns: int = 0  # when the request was accepted, or failed for the last time
    failure: str = ""  # why it was not accepted
    values: dict[str, int] = field(default_factory=dict)  # what the brokers have last reported
    silent: dict[str, str] = field(default_factory=dict)  # the brokers that did not, each with the reason

    async def carry_out(self, interference: InterferenceWatch) -> None:
        """Send the request, and poll the brokers until all report its value or the time is over.

        A failed request is sent again, unless another fault or a node's exit has interfered.
        """
        timeouts = self.world.patience
        longest_change_s = max(timeouts.member_s, timeouts.start_s)  # the change may add a replica
        self.deadline = asyncio.get_running_loop().time() + longest_change_s
        self.failure = await self._send()  # the error text; empty if it was accepted
        while not await self._poll_and_check_if_finished(interference):
            await asyncio.sleep(POLL_INTERVALS_PER_RETRY * timeouts.poll_s)
            if self.failure and not interference.has_seen():
                self.failure = await self._send()

    async def _poll_and_check_if_finished(self, interference: InterferenceWatch) -> bool:
        """Poll the brokers once and update `is_confirmed`. Return whether they confirm the change or the time is up.

        If another fault is seen or a node exits (`interference`), some brokers may never answer. The others can then
        confirm an accepted request alone, and `deadline` is shortened.
        """
        await self._read_back()
        is_disturbed = interference.has_seen()
        self.is_confirmed = self._brokers_confirm(is_disturbed=is_disturbed)
        loop = asyncio.get_running_loop()
        if is_disturbed:
            short_wait_s = self.world.patience.refuse_s
            self.deadline = min(self.deadline, loop.time() + short_wait_s)
        return self.is_confirmed or loop.time() >= self.deadline

    def summary(self, outcome_text: str, begun_ns: int) -> Done:
        """Describe the request and its outcome for the history."""
        request = self.request
        return Done(
            targets=tuple(self.brokers),
            what=f"asked to {request.text}; {outcome_text}",
            evidence={"request": {"change": request.change.value, "topic": request.topic, "value": request.value}},
            t_begun_ns=begun_ns,
            t_done_ns=self.answered_ns,
        )

    def _brokers_confirm(self, *, is_disturbed: bool) -> bool:
        """Return whether all brokers report the requested value of the topic's setting.

        Brokers that do not answer are ignored if the request was accepted and another fault or a crash has interfered
        (`is_disturbed`).
        """
        answers_agree = set(self.values.values()) == {self.request.value}  # `self.values` is by broker
        is_silence_excused = is_disturbed and not self.failure
        return answers_agree and (not self.silent or is_silence_excused)

    def outcome(self, interference: str) -> tuple[Proof, str]:
        """Return the proof that the brokers have carried out the request, and its outcome in words.

        ``interference`` describes another fault or a node's exit during the request, if there was one. An unconfirmed
        request then has an unknown outcome, and does not fail the proof.
        """
        if self.is_confirmed:
            return Proof.of(True, reported=self.values), f"read back from {', '.join(self.values)}"
        reason = self._why_unconfirmed()
        if interference:
            proof = Proof.of(True, reported=self.values, reason=reason, **{UNKNOWN_OUTCOME: interference})
            return proof, f"the outcome is unknown, since {interference}"
        return Proof.of(False, reported=self.values, reason=reason), reason

    def _why_unconfirmed(self) -> str:
        """Return why the request is not confirmed: it failed, or brokers report another value or do not answer."""
        if self.failure:
            return f"the request failed: {self.failure}"
        reasons = [f"{node} reports {value}" for node, value in self.values.items() if value != self.request.value]
        reasons += [f"{node} does not tell: {reason}" for node, reason in self.silent.items()]
        return "; ".join(reasons) or "no broker reports it"

    async def _send(self) -> str:
        """Send the request once, and note when it was answered. Return why it failed; empty if it was accepted."""
        failure = ""
        try:
            await self.admin.send(self.request)
        except InjectorError as error:
            failure = str(error) or "no answer"
        self.answered_ns = self.world.now_ns()
        return failure

    async def _read_back(self) -> None:
        """Ask all brokers for the changed setting. Store their answers in `values` and their errors in `silent`.

        A broker that need not know the setting gives None, and is in neither.
        """
        answers = dict(zip(self.brokers, await asyncio.gather(*map(self._ask_broker, self.brokers)), strict=True))
        self.values = {node: answer for node, answer in answers.items() if isinstance(answer, int)}
        self.silent = {node: str(answer) for node, answer in answers.items() if isinstance(answer, InjectorError)}

    async def _ask_broker(self, node: str) -> int | InjectorError | None:
        """Return one broker's current value of the changed topic setting, or the error that prevented its answer.

        None means that this broker is not expected to know the setting.
        """
        if (state := self.world.processes.state(node)) is not NodeState.RUNNING:
            return InjectorError(f"it is {state.value}")
        try:
            return await self.admin.reported(self.request, node)
        except InjectorError as error:
            return error


def _parse_alter(request: Request) -> FaultSpec:
    """Return the step for a text such as ``alter:limit``, whose target word names the change."""
    known = [change.value for change in TopicChange]
    change_name = request.target_selector
    if change_name not in known:
        raise unknown_word(request.text, "change", change_name, known)
    return request.spec(lambda argument_text: Alter(argument_text, TopicChange(change_name)), names=())


ALTER_KIND: Final = Kind(
    word=Alter.kind,
    phrase="change of the topic",
    phrases_by_word={
        "limit": "change of a limit of the topic",
        "replicas": "addition of replicas",
        "partitions": "addition of a partition",
        "create-topic": "creation of another topic",
        "delete-topic": "deletion of another topic",
        "create-group": "creation of another consumer group",
        "delete-group": "deletion of another consumer group",
    },
    says="an operator changes a topic, as the word behind the colon says. limit: a limit gets a value that removes "
    "nothing; replicas: every broker gets a replica; partitions: a further partition, to which the lab sends "
    "nothing; create-topic and delete-topic: another topic is created or deleted; create-group and "
    "delete-group: the same for another consumer group of the load's topic, which has no members",
    healing="",
    proven="the brokers report the change; if a node ends or another fault is active before that, the outcome is "
    "recorded as unknown",
    example="alter:limit",
    target=TopicChange.LIMIT.value,
    effects=Effects.of(Effect.ALTERS_TOPIC, permanent=True),
    effects_by_word={
        TopicChange.REPLICAS: Effects.of(Effect.ALTERS_TOPIC, Effect.ADDS_MEMBER, permanent=True),
        TopicChange.PARTITIONS: Effects.of(Effect.ALTERS_TOPIC, Effect.ADDS_PARTITIONS, permanent=True),
    },
    parse=_parse_alter,
)
