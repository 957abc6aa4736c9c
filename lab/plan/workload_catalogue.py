"""The catalogue of messaging workloads (`lab run --workload`): what each one's clients do and need, and its checks.

The rest of the lab reads the fields of a `Workload`, and never compares its name. Plans and help texts need them, so
this module imports nothing else of the lab. `lab.load.workloads` carries them out.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import Enum
from random import Random
from typing import Final

from checkers.declarations.workload_routes import LoadTopic, Routes, Subscription
from checkers.declarations.workload_traits import ModelTraits, Traits

OF_PLAN: Final = ""
"""In a declaration, the name of the plan's load.topic or load.group. Other names are appended to these with a dash."""
ONE_TOPIC: Final = Routes(
    topics=(LoadTopic(name=OF_PLAN),), subscriptions=(Subscription(group=OF_PLAN, topic=OF_PLAN),)
)

OVERLAPPING: Final = "overlapping"
BOUND: Final = "bound"
DISJOINT: Final = "disjoint"
UNSHARED: Final = "none"
SHARINGS: Final = (OVERLAPPING, BOUND, DISJOINT, UNSHARED)
"""How consumer groups can share a topic: with any filters, through a queue for each that is bound to an exchange, with
filters that no message passes twice, or not at all."""


class ClientNeed(Enum):
    """What a workload, or a key of [load], needs of a system's client beside plain sends. In a refusal, the value
    follows "workload NAME" or the key."""

    POSITIONS = "reads by position"
    TRANSACTIONS = "needs transactions"
    PROGRESS_IN_TRANSACTIONS = "commits a consumer's progress in transactions"
    DELAYS = "sends messages with a delay"
    ORDERING_KEYS = "sends messages with an ordering key"
    SUBSCRIPTIONS = "has several topics and consumer groups"
    BATCHES = "sends batches"
    COMPRESSION = "compresses bodies"
    BURSTS = "sends in bursts"
    POISON = "rejects some messages at every delivery"
    UNDECIDED = "leaves some transactions open"


@dataclass(frozen=True, slots=True, kw_only=True)
class SendOptions:
    """What one message carries beside its body."""

    ordering_key: str = ""
    delay_s: int = 0


NO_OPTIONS: Final = SendOptions()


@dataclass(frozen=True, slots=True, kw_only=True)
class Workload:
    """What the clients of a run do, what they need for it, and what judges them."""

    name: str
    says: str
    """What the clients do, for help texts and the reference."""
    needs: tuple[ClientNeed, ...] = ()
    traits: Traits = field(default_factory=Traits)
    has_consumers: bool = True
    """Whether `load.consumers` clients consume the messages."""
    routes: Routes = ONE_TOPIC
    """Its topics, the first one named `OF_PLAN`, and the subscriptions of its consumer groups. A label belongs to one
    topic, and some group must subscribe to it."""
    next_operation: Callable[[Random], str] | None = None
    """Draws "append", "read" or "end" for a client that also reads by position. Without it, clients only send."""
    send_options: Callable[[int, int], SendOptions] = lambda _thread, _counter: NO_OPTIONS
    """Returns the options of a message, given the number of its client and its number among that client's messages."""
    longest_delay_s: int = 0
    """The largest `SendOptions.delay_s` of its messages."""
    checks: tuple[str, ...] = ()
    """The checks without which no run of it is valid, beside those that every run needs."""
    gates: Mapping[str, float] = field(default_factory=dict)
    """The minimum activity of a valid run, where it differs from the system's. A plan's own gates override it."""

    @property
    def has_routes(self) -> bool:
        """Whether the workload has its own topics or subscriptions, beyond one topic with one unfiltered group."""
        return self.routes != ONE_TOPIC

    @property
    def unit(self) -> str:
        """The word for what the workload's rate counts, as in "200 sends/s"."""
        return "sends" if self.traits.sends_messages else "operations"

    @property
    def is_plain(self) -> bool:
        """Whether its clients only send and consume ordinary messages, which every client library can do."""
        return self.has_consumers and not self.needs


# --- The declaration that stands for every workload of a system file or of a workload file.

FILE_SUFFIX: Final = ".py"
DEFAULT_CLIENTS: Final = 12
"""Fewer than for messages, since the time of a check grows exponentially with the operations that overlap."""
CALLS: Final = Workload(
    name=f"FILE{FILE_SUFFIX}",
    says="call the operations of your own workload, which a model judges",
    traits=Traits(model=ModelTraits(name="")),  # only the executed file knows the model: see `Driver.workload`
    has_consumers=False,
    checks=("operations-linearizable",),
)


# --- The shipped workloads.


QUEUE: Final = Workload(name="queue", says="send plain messages, and consume them")
"""Plain messages on one topic. It is the default."""


APPEND_SHARE: Final = 0.7
END_SHARE: Final = 0.1


def next_operation(random: Random) -> str:
    """Draw what a client does next: append a message, read from an offset, or ask for the end offset."""
    draw = random.random()
    if draw < APPEND_SHARE:
        return "append"
    return "end" if draw >= 1 - END_SHARE else "read"


_LOG: Final = Workload(
    name="log",
    says="append, read from an offset, and ask for the end",
    needs=(ClientNeed.POSITIONS,),
    traits=Traits(senders_read=True),
    has_consumers=False,
    next_operation=next_operation,
)
"""Each queue is used as an append-only log, which must be linearizable."""


_ORDERED: Final = Workload(
    name="ordered",
    says="send with one ordering key for each client, and consume in that order",
    needs=(ClientNeed.ORDERING_KEYS,),
    traits=Traits(is_ordered=True),
    send_options=lambda thread, _counter: SendOptions(ordering_key=f"sender-{thread}"),
)
"""Messages with the same key must be consumed in the order of their sends."""


_PIPELINE: Final = Workload(
    name="pipeline",
    says="read, process and write in transactions",
    needs=(ClientNeed.PROGRESS_IN_TRANSACTIONS, ClientNeed.POSITIONS),
    traits=Traits(in_transactions=True, processes_inputs=True),
    checks=("transactions-hold",),
)
"""Each input must lead to exactly one committed output."""


_ROUTING: Final = Workload(
    name="routing",
    says="send to three topics, of which one is nearly idle; three groups consume them with different filters",
    needs=(ClientNeed.SUBSCRIPTIONS,),
    routes=Routes(
        topics=(
            LoadTopic(name=OF_PLAN, weight=66, labels=("paid", "packed", "returned")),
            LoadTopic(name="events", weight=33),
            LoadTopic(name="rare", weight=1),
        ),
        subscriptions=(
            Subscription(group=OF_PLAN, topic=OF_PLAN, labels=("paid", "returned")),
            Subscription(group="shipping", topic=OF_PLAN, labels=("packed",)),
            Subscription(group="audit", topic=OF_PLAN, labels=("returned",)),
            Subscription(group="audit", topic="events"),
            Subscription(group="audit", topic="rare"),
        ),
    ),
)
"""Each consumer group must get every message that matches its subscriptions, and no other."""


DELAY_S: Final = 5

_TIMERS: Final = Workload(
    name="timers",
    says=f"send messages that are due after {DELAY_S} s, and consume them",
    needs=(ClientNeed.DELAYS,),
    traits=Traits(is_delayed=True),
    send_options=lambda _thread, _counter: SendOptions(delay_s=DELAY_S),
    longest_delay_s=DELAY_S,
)
"""Each message waits in the broker, and must be delivered when it is due and no sooner."""


_TRANSACTIONS: Final = Workload(
    name="transactions",
    says="send in transactions, and roll some of them back",
    needs=(ClientNeed.TRANSACTIONS,),
    traits=Traits(in_transactions=True),
    checks=("transactions-hold",),
)
"""Committed messages must appear, and those of a rollback must not."""

WORKLOADS: Final[Mapping[str, Workload]] = {
    workload.name: workload for workload in (QUEUE, _LOG, _ORDERED, _PIPELINE, _ROUTING, _TIMERS, _TRANSACTIONS)
}
DEFAULT_WORKLOAD: Final = QUEUE.name


def workload_named(name: str) -> Workload:
    """Return the built-in workload with this name. Any other name gives `CALLS`, which stands for a user's workload."""
    return WORKLOADS.get(name, CALLS)


def workload_names(condition: Callable[[Workload], bool] = lambda _: True) -> str:
    """Return the names of the workloads that meet a condition, as in "pipeline or transactions"."""
    *others, last = [name for name, workload in WORKLOADS.items() if condition(workload)]
    return f"{', '.join(others)} or {last}" if others else last
