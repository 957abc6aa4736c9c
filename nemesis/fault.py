"""The interface that every fault implements, and the code that injects one, heals it and verifies both.

Each kind of fault implements ``Fault``. ``FaultRun`` injects and heals one fault and returns a record of each half. It
never raises: what could not be proven is ``verified: false`` with the reason in the evidence (check faults-proven).
"""

from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import Enum, StrEnum
from typing import Final, Protocol, runtime_checkable

from nemesis.effects import Effect
from nemesis.vocabulary import MODULES, effects_of, is_declared
from nemesis.world import InjectorError, World

NO_EFFECT: Final = "no_effect"
"""The key in the evidence of a healing, or of a permanent injection, that says why the fault has tested nothing."""
UNKNOWN_OUTCOME: Final = "unknown_outcome"
"""The key in the evidence of a request that says which other failure has kept it from being confirmed."""
HALF_DONE: Final = "half_done"
"""The key in the evidence of a step that failed after it had begun to act on its targets."""
CHANGES_MEMBERS: Final = (Effect.ADDS_MEMBER, Effect.REMOVES_MEMBER, Effect.ADDS_GROUP, Effect.REMOVES_GROUP)


class Action(StrEnum):
    """The two halves of a fault."""

    INJECT = "inject"
    HEAL = "heal"


class Verified(Enum):
    """What the proof says; ``value`` is what stands in the history."""

    TRUE = True
    FALSE = False
    UNSUPPORTED = "unsupported"


class FaultError(Exception):
    """This fault cannot be carried out as asked now (no such target, already dead …); becomes ``verified: false``."""


class UnsupportedError(FaultError):
    """This world has no such injector; becomes ``verified: unsupported``."""


class MissedError(FaultError):
    """The fault had no occasion, and nothing was touched. A plan may have such a fault skipped."""


class MomentMissedError(MissedError):
    """The moment that a fault waited for did not come in time. Nothing was touched."""


class HalfDoneError(InjectorError):
    """A change of several steps has failed after some of them. Its record gets the ``targets`` and those ``steps``."""

    def __init__(self, reason: str, targets: Sequence[str], steps: Sequence[str]) -> None:
        """`steps` describes what was done to the nodes `targets` before the change failed for `reason`."""
        super().__init__(reason)
        self.targets = tuple(targets)
        self.steps = tuple(steps)


@contextmanager
def noting_steps(*targets: str) -> Iterator[list[str]]:
    """Yield a list in which the caller describes each completed step of a change to the nodes `targets`.

    A failure after the first step is re-raised as `HalfDoneError` with these steps, so that the history shows them.
    """
    steps: list[str] = []
    try:
        yield steps
    except HalfDoneError as error:  # from a nested change, with steps of its own
        raise HalfDoneError(str(error), targets, [*steps, *error.steps]) from error
    except (FaultError, InjectorError) as error:
        if not steps:
            raise
        raise HalfDoneError(str(error), targets, steps) from error


def check_removal_allowed(world: World, *nodes: str) -> None:
    """Raise FaultError if another membership change is half done, since removing `nodes` could then cost the quorum.

    The nodes of a half-done change may themselves be removed: that completes or undoes it.
    """
    unfinished = world.ledger.unfinished_changes  # tuple of nodes -> id of the step that changed them
    if unfinished and nodes not in unfinished:
        others, step = next(iter(unfinished.items()))
        raise FaultError(f"{', '.join(nodes)} must stay, since step {step} is only half done for {', '.join(others)}")


@dataclass(frozen=True, slots=True)
class Done:
    """What an injection or a healing did: the nodes or hosts that it hit, a description, and when it was done."""

    targets: tuple[str, ...]
    what: str
    t_done_ns: int
    evidence: dict[str, object] = field(default_factory=dict)
    cut: frozenset[tuple[str, str]] = frozenset()  # ordered pairs of hosts whose packets are lost by it
    t_begun_ns: int | None = None  # when it began to act; before that it may have waited for an election


@dataclass(frozen=True, slots=True)
class Proof:
    """Whether the world shows what was done, and the observations that say so."""

    verified: Verified
    evidence: dict[str, object]

    @classmethod
    def of(cls, holds: bool, **evidence: object) -> Proof:
        """Return a verification result that has passed if `holds`, with the supporting observations as `evidence`."""
        return cls(Verified.TRUE if holds else Verified.FALSE, evidence)


class Fault(Protocol):
    """One fault. An object is used once: inject, prove, heal, prove."""

    @property
    def kind(self) -> str:
        """The name of this type of fault in test plans, such as ``kill``."""
        ...

    @property
    def asked(self) -> str:
        """The fault's target and options as text: ``leader,signal=TERM`` for ``kill:leader,signal=TERM``."""
        ...

    @property
    def permanent(self) -> bool:
        """Whether the fault is never undone, as with the promotion of a follower."""
        ...

    async def inject(self, world: World, fault_id: str) -> Done:
        """Choose the targets by the present roles and act on them. Raises FaultError or InjectorError."""
        ...

    async def prove_injected(self, world: World) -> Proof:
        """Observe the cluster to verify that the fault has taken effect."""
        ...

    async def heal(self, world: World) -> Done:
        """Undo what ``inject`` did, and only that."""
        ...

    async def prove_healed(self, world: World) -> Proof:
        """Observe the cluster to verify that the fault is gone."""
        ...


@dataclass(frozen=True, slots=True)
class Record:
    """The outcome of one half of a fault, ready for the history's nemesis event and for faults.jsonl."""

    id: str
    action: Action
    kind: str
    asked: str
    targets: tuple[str, ...]
    done: str
    t_done_ns: int
    verified: Verified
    evidence: dict[str, object]
    cut: frozenset[tuple[str, str]] = frozenset()
    permanent: bool = False
    t_begun_ns: int | None = None
    skipped: bool = False  # it had no occasion, and the plan allows that

    @property
    def no_effect(self) -> str:
        """Why the fault has tested nothing although it was injected correctly; empty if no such reason was recorded."""
        return str(self.evidence.get(NO_EFFECT, ""))

    @property
    def has_unknown_outcome(self) -> bool:
        """Whether it is unknown if the requested change took effect, since another fault prevented its confirmation."""
        return UNKNOWN_OUTCOME in self.evidence

    def value(self) -> dict[str, object]:
        """Return the ``value`` of the history event that marks the end of this injection or healing."""
        event_value: dict[str, object] = {
            **start_value(self.id, self.action, self.kind, self.asked),
            "targets": list(self.targets),
            "done": self.done,
            "t_done": self.t_done_ns,
            "verified": self.verified.value,
            "permanent": self.permanent,
            "evidence": self.evidence,
        }
        if self.t_begun_ns is not None:
            event_value["t_begun"] = self.t_begun_ns
        if self.skipped:
            event_value["skipped"] = True
        return {**event_value, "cut": sorted(self.cut)} if self.cut else event_value


def start_value(fault_id: str, action: Action, kind: str, asked: str) -> dict[str, object]:
    """Return the ``value`` of the history event that marks the start of an injection or a healing.

    It includes the fault's declared effects, since a run may stop before the end is recorded. A kind of fault that
    another program defines has none.
    """
    value: dict[str, object] = {"id": fault_id, "action": action.value, "kind": kind, "asked": asked}
    if is_declared(kind):
        effects = effects_of(f"{kind}:{asked}")
        value |= {"effects": sorted(map(str, effects.does)), "needs": sorted(map(str, effects.needs))}
    return value


class FaultRun:
    """The injection and the healing of one fault, each with its proof.

    The caller writes ``start_value(...)`` before and the record's ``value()`` after each call:

        fault_run = FaultRun("f1", catalogue.parse("kill:master").fault(), world)
        record = await fault_run.inject()
        ...
        record = await fault_run.heal()
    """

    def __init__(self, fault_id: str, fault: Fault, world: World) -> None:
        """Prepare to run `fault` on the cluster (`world`). `injected` and `healed` will hold the two results."""
        self.id = fault_id
        self.fault = fault
        self.world = world
        self.injected: Record | None = None
        self.healed: Record | None = None
        self._may_need_healing = False

    @property
    def open(self) -> bool:
        """Whether the fault still awaits its healing: its injection has begun, and it is not permanent."""
        return self._may_need_healing and self.healed is None and not self.fault.permanent

    def start_value(self, action: Action) -> dict[str, object]:
        """Return the payload of the history event that marks the start of this fault's injection or healing."""
        return start_value(self.id, action, self.fault.kind, self.fault.asked)

    async def inject(self) -> Record:
        """Inject the fault once, verify that it took effect, and return the record of both.

        Errors are not raised; they leave the record unverified.
        """
        if self.injected is not None:  # the record of an earlier call
            return self._unattempted_record(Action.INJECT, "was injected before")
        self._may_need_healing = True  # even if the injection is cancelled halfway
        self.injected = await self._act_and_prove(
            Action.INJECT,
            act=lambda: self.fault.inject(self.world, self.id),
            prove=lambda: self.fault.prove_injected(self.world),
        )
        self._may_need_healing = not self.injected.skipped  # skipped: it found no target or trigger, and did nothing
        self._remember_trigger(self.injected)  # the healing may report which event set the fault off
        return self.injected

    def _remember_trigger(self, injection: Record) -> None:
        """Save the event that triggered the fault (its "moment"), if any, in the shared record of active faults.

        The healing of a kill reads it to report at which file operation the node crashed.
        """
        trigger_event = injection.evidence.get("moment")
        if isinstance(trigger_event, Mapping):
            self.world.ledger.moments[self.id] = trigger_event

    async def heal(self) -> Record:
        """Undo the fault, verify that it is gone, and return the record of both.

        Errors are not raised; they leave the record unverified, and the call may then be repeated.
        """
        if not self._may_need_healing:
            return self._unattempted_record(Action.HEAL, "was never injected")
        self.healed = await self._act_and_prove(
            Action.HEAL, lambda: self.fault.heal(self.world), lambda: self.fault.prove_healed(self.world)
        )
        return self.healed

    async def _act_and_prove(
        self, action: Action, act: Callable[[], Awaitable[Done]], prove: Callable[[], Awaitable[Proof]]
    ) -> Record:
        """Inject or heal the fault with `act`, verify the effect with `prove`, and return the record of both.

        An exception is not raised, and leaves the record unverified. If the injection only found no target or trigger,
        the test plan may have it marked as skipped.
        """
        done = Done(targets=(), what="nothing", t_done_ns=self.world.now_ns())  # stays if `act` fails outright
        has_acted = False  # tells an error of `act` from an error of `prove`
        is_skipped = False
        try:
            done = await act()
            has_acted = True
            self._notify_topic_watch()  # a read of the topic that is in progress may now be outdated
            proof = await prove()
        except Exception as error:  # it must not end the run: it makes the verdict unknown
            proof = _failed_proof(error)
            is_skipped = not has_acted and self._may_skip(action, error)
            if isinstance(error, HalfDoneError):  # record the steps that were completed
                done = Done(error.targets, "; ".join(error.steps), self.world.now_ns(), {HALF_DONE: True})
        self._note_change_of_members(done, proof)  # an unverified membership change blocks later removals
        return self._record(action, done, proof, skipped=is_skipped)

    def _notify_topic_watch(self) -> None:
        """Tell the observer of the topic, if there is one, that a fault was just injected or healed."""
        if self.world.topic_watch is not None:
            self.world.topic_watch.note_step()

    def _may_skip(self, action: Action, error: Exception) -> bool:
        """Return whether an injection has only missed its target or trigger, and the plan allows skipping it then."""
        return action is Action.INJECT and isinstance(error, MissedError) and self.world.ledger.skips_missed

    def _record(self, action: Action, done: Done, proof: Proof, *, skipped: bool) -> Record:
        """Combine what an injection or a healing did, and its proof, into one record for the history."""
        return Record(
            id=self.id,
            action=action,
            kind=self.fault.kind,
            asked=self.fault.asked,
            targets=done.targets,
            done=done.what,
            t_done_ns=done.t_done_ns,
            verified=proof.verified,
            evidence={**done.evidence, **proof.evidence},
            cut=done.cut,
            permanent=self.fault.permanent,
            t_begun_ns=done.t_begun_ns,
            skipped=skipped,
        )

    def _note_change_of_members(self, done: Done, proof: Proof) -> None:
        """If this fault adds or removes cluster members, mark that change as unfinished unless it is proven.

        An unfinished change blocks the removal of other nodes, which could cost the quorum.
        """
        kind = self.fault.kind
        # `MODULES` has the built-in kinds of faults, whose effects are known.
        if not done.targets or kind not in MODULES or not effects_of(kind).has(*CHANGES_MEMBERS):
            return
        if proof.verified is Verified.TRUE:
            self.world.ledger.unfinished_changes.pop(done.targets, None)
        else:
            self.world.ledger.unfinished_changes[done.targets] = self.id

    def _unattempted_record(self, action: Action, reason: str) -> Record:
        """Return the unverified record of an injection or a healing that was not attempted, for this reason."""
        return Record(
            id=self.id,
            action=action,
            kind=self.fault.kind,
            asked=self.fault.asked,
            targets=(),
            done="nothing",
            t_done_ns=self.world.now_ns(),
            verified=Verified.FALSE,
            evidence={"reason": reason},
        )


def _failed_proof(error: Exception) -> Proof:
    """Return the verification result for an injection or a healing that raised `error`: unsupported, or else failed."""
    if isinstance(error, UnsupportedError):
        return Proof(Verified.UNSUPPORTED, {"reason": str(error)})
    if isinstance(error, HalfDoneError):  # it wraps another error, whose message is passed on unchanged
        return Proof.of(False, reason=str(error), error=type(error).__name__)
    return Proof.of(False, reason=str(error) or repr(error), error=type(error).__name__)  # some errors have no message


async def _run_without_recording(step: FaultRun, action: Action) -> Record:
    """Stop (inject) or start (heal) one node of a rolling restart, without writing that to the history."""
    return await (step.inject() if action is Action.INJECT else step.heal())


@dataclass(frozen=True, slots=True)
class Surroundings:
    """What a roll needs of whoever carries out the faults."""

    run_and_record: Callable[[FaultRun, Action], Awaitable[Record]] = (
        _run_without_recording  # injects or heals one step
    )
    has_other_faults: Callable[[], bool] = lambda: False
    is_stopped: Callable[[], bool] = lambda: False  # no further step may begin


@runtime_checkable
class InSteps(Protocol):
    """A fault that consists of other faults, as a roll does. Whoever injects it sets `surroundings` first."""

    surroundings: Surroundings
