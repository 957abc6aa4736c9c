"""`Traits`: the properties of a workload that change how it is checked, such as the model that its operations follow.

The first event of a history carries them, so no check has to compare the name of a workload.
"""

from typing import Any

import msgspec

from checkers.declarations.workload_routes import Routes


class ModelTraits(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How the operations of a workload without messages are judged."""

    name: str
    """A model of `lab check`, such as "cas-register"; with `is_own`, the name of the user's class."""
    is_own: bool = False
    """The model is the user's code. A history never supplies it, so whoever judges the history must pass it."""
    reads: tuple[str, ...] = ()
    """The names of the operations that change nothing."""
    disclaimer: str = ""
    """A sentence for an invalid run, if the vendor does not promise linearizability with the run's settings."""
    has_final_operations: bool = False
    """The workload says itself how the final state of a key is read."""
    locks_expire: bool | None = None
    """Whether a lock may become free without a release; None if the workload does not say."""
    lease_s: float | None = None
    """For how long a lock that nobody releases must stay held; None if the workload does not say."""
    kept_keys_may_expire: bool = False
    """The workload does not say that the keys which the lab keeps must last until the end."""
    has_kept_keys: bool = True
    """False if the workload has turned them off."""

    @property
    def can_read_back(self) -> bool:
        """Whether the lab knows how to see the state of a key. A user's model does not tell which operations read."""
        return not self.is_own or bool(self.reads) or self.has_final_operations


class Traits(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """How a workload differs from plain sends by the lab's own clients."""

    from_programs: bool = False
    """A user's own programs sent the messages. Their output says which were acknowledged."""
    senders_read: bool = False
    """The clients that send also read by position, and ask for the ends of the queues."""
    in_transactions: bool = False
    """Messages are sent in transactions."""
    processes_inputs: bool = False
    """Each transaction also commits how far its client has processed another topic."""
    is_delayed: bool = False
    """The broker holds each message back until it is due."""
    is_ordered: bool = False
    """Consumers must get the messages of each sender in the order of their sends."""
    model: ModelTraits | None = None
    """Set if the clients send no messages, and call operations that this model judges."""
    routes: Routes | None = None
    """Set in the history of a load with several topics or consumer groups."""

    def to_json(self) -> dict[str, Any]:
        """Return the value of the key `traits` in a meta event."""
        return msgspec.json.decode(msgspec.json.encode(self), type=dict[str, Any])

    @property
    def sends_messages(self) -> bool:
        """Whether the clients send messages, as opposed to calling the operations of a `model`."""
        return self.model is None
