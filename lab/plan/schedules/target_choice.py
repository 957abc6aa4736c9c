"""Chooses the nodes and options of a random fault when it is due, from the cluster's present state, for `lab search`.

No node is chosen that is down or under another fault, so the effect of every fault can be observed. Pure and seeded.
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import Final

from lab.plan.schedules.tolerated_faults import Envelope, Reach, family_of
from lab.plan.topology import majority
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect
from nemesis.targets import BUSY_CONSUMER, CONSUMER, THAT_NODE
from nemesis.timing.file_moments import calls_in

CRASH_STATE_SHARE: Final = 0.6  # of the power cuts; the others lose all that was not synced
JOURNALED_SHARE: Final = 0.45  # of the power cuts; a vendor may dismiss a state that only POSIX allows
GRACEFUL_SHARES: Final = (0.0, 0.0, 0.3, 0.8)
"""Of the kills in a run, the share that ask the node to end; each run has one of these."""
_DISK_FAILURES: Final = ("fail-writes", "fail-syncs", "full", "hung")
_IMPAIRMENTS: Final = (("delay", "50ms"), ("delay", "150ms"), ("delay", "400ms"), ("loss", "10%"), ("loss", "30%"))
_CONSUMERS: Final = (CONSUMER, f"{CONSUMER}s", BUSY_CONSUMER)
_CLIENTS: Final = frozenset({"client", "clients"})


class Aim(Enum):
    """Which nodes a step is for."""

    LEADER = auto()  # any node while there is none, or while another fault holds it
    FOLLOWER = auto()
    ANYONE = auto()
    MAJORITY = auto()
    ALL = auto()
    SAME = auto()  # those of the step that this one waits for
    OTHERS = auto()  # all but those
    HELPER = auto()  # a node that is not a broker, such as a controller
    VICTIM = auto()  # the one node of a run whose data may be damaged
    NEWEST = auto()  # the member that has joined last, unless it leads
    OLDER_MEMBER = auto()  # any but the one that has joined last; half of the time the leader
    MOMENT = auto()  # the node that the step's moment is about
    AS_WRITTEN = auto()  # the plan names the target


@dataclass(frozen=True, slots=True)
class FaultWord:
    """One entry of ``nemesis.faults`` in an adaptive plan. What it leaves open is drawn for each fault."""

    kind: str
    family: str  # its key in an envelope
    target: str
    options: tuple[tuple[str, str], ...]

    @classmethod
    def parse(cls, text: str) -> FaultWord:
        """Split a checked fault into its parts; commas inside brackets belong to the target."""
        kind = kind_of(text)
        rest = text.strip()[len(kind) :].removeprefix(":")
        end = 1 + rest.find("]]") + 1 if rest.startswith("[") else 0
        target, *options = rest[end:].split(",")
        pairs = (option.strip().partition("=") for option in options)
        return cls(kind, family_of(text), (rest[:end] + target).strip(), tuple((key, value) for key, _, value in pairs))

    @property
    def stops_nodes(self) -> bool:
        """Whether the nodes that it hits take no part in their group for a time, and are as before afterwards."""
        effects = effects_of(self.kind)
        stops = effects.has(Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS, Effect.CUTS_NETWORK)
        return stops and not effects.has(Effect.LOSES_STORE) and "when" not in dict(self.options)

    @property
    def needs_sends(self) -> bool:
        """Whether it finds nothing to hold or to damage while the producers are idle."""
        return self.kind == "hold" or effects_of(self.kind).has(Effect.CORRUPTS_STORE)

    @property
    def hits_only_clients(self) -> bool:
        """Whether it only stops clients or holds their connections. That deposes no leader, so every envelope allows
        it."""
        if self.target in _CONSUMERS or effects_of(self.kind).has(Effect.CHANGES_CONSUMERS):
            return True
        return self.kind == "hold" and not _CLIENTS.isdisjoint((self.target, dict(self.options).get("to")))


@dataclass(frozen=True, slots=True)
class Step:
    """One fault of an episode. ``after`` and ``during`` are the positions of steps from whose healing or beginning
    ``delay_s`` counts."""

    word: FaultWord
    aim: Aim
    lasting_s: float | None  # None: until the last episode is over
    after: int | None = None
    during: int | None = None
    delay_s: float = 0.0
    outlasts_failover: bool = False  # if it hits a leader, it lasts at least until another node leads
    moment: str = ""  # the value of the option `when`
    within_s: float = 0.0
    provokes: int | None = None  # the position of a step for whose moment it comes, ``delay_s`` into that wait
    outlasts: tuple[int, ...] = ()  # it lasts at least until the steps at these positions are over
    awaits_followers: bool = False  # and then until the leader says that all followers have its whole log


@dataclass(frozen=True, slots=True)
class ClusterState:
    """The nodes at this moment. Only the replicas of one group are aimed at in an episode."""

    replicas: tuple[str, ...]
    leader: str | None  # of that group
    leaders: frozenset[str]  # of all groups, as they were last seen
    helpers: tuple[str, ...]
    free: frozenset[str]  # the nodes that run, and that no fault holds


@dataclass(frozen=True, slots=True)
class AimedFault:
    """A fault with its target, and the nodes that it will hold; none if a moment or the plan's word decides."""

    kind: str
    target: str
    options: Mapping[str, str]
    nodes: tuple[str, ...]

    @property
    def spec(self) -> str:
        """The fault as plans write it."""
        subject = f"{self.kind}:{self.target}" if self.target else self.kind
        return ",".join([subject, *(f"{key}={value}" for key, value in self.options.items())])


class Aiming:
    """The choices of one run. It remembers the victim, since damage must stay on one node."""

    def __init__(self, envelope: Envelope, rng: random.Random, *, posix_states: bool = True) -> None:
        self._envelope = envelope
        self._posix_states = posix_states
        self._rng = rng
        self._graceful_share = rng.choice(GRACEFUL_SHARES)
        self._victim: str | None = None

    def aimed(self, step: Step, state: ClusterState, earlier: Sequence[str] = ()) -> AimedFault | None:
        """Return the fault of a step; None if no node fits. ``earlier`` are the nodes of the step that it waits for."""
        word = step.word
        if step.aim is Aim.AS_WRITTEN:
            return AimedFault(word.kind, word.target, dict(word.options), ())
        nodes = () if step.aim is Aim.MOMENT else self._nodes(step, state, earlier)
        watched = _watched_nodes(step, state, nodes, earlier)
        if not (watched if step.aim is Aim.MOMENT else nodes):
            return None
        target, options = self._shaped(word, nodes or (THAT_NODE,), state)
        if calls_in(step.moment):
            options.pop("signal", None)  # a node that shuts down finishes its call
        if step.moment:
            options |= {"when": step.moment, "of": "+".join(watched), "within": f"{step.within_s * 1000:.0f}ms"}
        return AimedFault(word.kind, target, options | dict(word.options), nodes)

    def _nodes(self, step: Step, state: ClusterState, earlier: Sequence[str]) -> tuple[str, ...]:
        rng = self._rng
        free = [node for node in state.replicas if node in state.free]
        followers = [node for node in free if node != state.leader]
        match step.aim:
            case Aim.VICTIM:
                chosen = self._free_victim(step.word, state)
            case Aim.LEADER if state.leader in free:
                chosen = [state.leader]
            case Aim.FOLLOWER:
                chosen = rng.sample(followers, min(1, len(followers)))
            case Aim.NEWEST:
                chosen = [node for node in state.replicas[-1:] if node in followers]
            case Aim.OLDER_MEMBER:
                older = [node for node in state.replicas[:-1] if node in free]
                weights = [max(1, len(older) - 1) if node == state.leader else 1 for node in older]
                chosen = rng.choices(older, weights) if older else []
            case Aim.MAJORITY:
                chosen = rng.sample(free, min(len(free), majority(len(state.replicas))))
            case Aim.ALL:
                chosen = free
            case Aim.SAME:
                chosen = [node for node in earlier if node in state.free]
            case Aim.OTHERS:
                chosen = [node for node in free if node not in earlier]
            case Aim.HELPER if step.word.kind != "power" and (helpers := sorted(state.free & set(state.helpers))):
                chosen = [rng.choice(helpers)]  # the promise is about messages, and not about what helpers sync
            case _:
                chosen = rng.sample(free, min(1, len(free)))
        return tuple(sorted(chosen))

    def _free_victim(self, word: FaultWord, state: ClusterState) -> list[str]:
        may_lead = self._envelope.reach[word.family] is not Reach.FOLLOWER and word.kind != "transfer"
        may_lead = may_lead and word.target.removeprefix("isolate-") not in ("follower", "slave")
        fitting = [
            node
            for node in state.replicas
            if node in state.free and (may_lead or (state.leader is not None and node not in state.leaders))
        ]
        if self._victim is None and fitting:
            self._victim = self._rng.choice(fitting)
        return [node for node in fitting if node == self._victim]

    def _shaped(self, word: FaultWord, nodes: Sequence[str], state: ClusterState) -> tuple[str, dict[str, str]]:
        """Return the target and the options that the plan has left open."""
        rng = self._rng
        target = "+".join(nodes)
        given = dict(word.options)
        match word.kind:
            case "partition":
                return self._partition(nodes, state, is_plain=bool(given) or word.family in self._envelope.alone)
            case "kill" if rng.random() < self._graceful_share:
                return target, {"signal": "TERM"}
            case "power" if not given and (draw := rng.random()) < CRASH_STATE_SHARE:
                return target, {"state": "any" if self._posix_states and draw >= JOURNALED_SHARE else "journaled"}
            case "destroy":
                return target, {"rejoin": "yes"}
            case "disk" if "how" not in given:
                return target, {"how": rng.choice(_DISK_FAILURES)}
            case "disk" if given["how"] == "slow":
                return target, {"how": "slow", "delay": rng.choice(("100ms", "300ms", "700ms"))}
            case "hold" if not given and rng.random() < 0.5:
                return "+".join(state.replicas), {"to": "clients"}
            case "line" if not given:
                return target, dict([rng.choice(_IMPAIRMENTS)])
        return target, {}

    def _partition(self, nodes: Sequence[str], state: ClusterState, *, is_plain: bool) -> tuple[str, dict[str, str]]:
        rng = self._rng
        target = "+".join(nodes)
        others = [node for node in state.replicas if node not in nodes]
        if is_plain or len(state.replicas) < 2:
            return f"isolate:{target}", {}
        if not others:
            return "replication", {}
        shape = rng.choice(("isolate", "isolate", "isolate", "one-way-in", "one-way-out", "link"))
        if shape == "link" and len(nodes) == 1 and THAT_NODE not in nodes:
            return f"[[{target}],[{rng.choice(others)}]]", {}
        clients = rng.choice(("free", "free", "split", "against"))
        return f"{shape.replace('link', 'isolate')}:{target}", {"clients": clients}


def _watched_nodes(step: Step, state: ClusterState, targets: Sequence[str], earlier: Sequence[str]) -> Sequence[str]:
    """Return the nodes whose moments count for a step."""
    replicas = [node for node in state.replicas if node in state.free]
    if step.moment == "elected":
        return replicas
    if not calls_in(step.moment) or earlier:
        return earlier
    helpers = [] if step.word.kind == "power" else [node for node in state.helpers if node in state.free]
    return targets or [*replicas, *helpers]
