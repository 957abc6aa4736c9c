"""The names of the built-in models of the linearizability checker, and the protocol and validation of users' own."""

import inspect
from annotationlib import Format
from collections.abc import Callable, Hashable, Iterator, Mapping
from typing import Any, Final, Protocol, runtime_checkable

from checkers.linearizability.operations import Operation

NAMES: Final = (
    "append-log",
    "bank",
    "cas-register",
    "counter",
    "fifo-queue",
    "kv",
    "kv-append",
    "list-append",
    "multi-register",
    "mutex",
    "register",
    "rw-register",
    "set",
    "set-full",
    "total-queue",
)
"""The models that are built in.

fifo-queue      enqueue(v); dequeue() -> v, or None: it was empty
total-queue     as fifo-queue without order; drain() -> list of everything that was there
append-log      append argument [None, v] -> result [offset, v]; read [offset, None] -> [offset, v] or [offset, None]
register        read() -> v; write(v)                 cas-register   also cas([from, to]); result False: compare failed
kv              get(key) -> v; put(key, v)            kv-append      also append; all values are strings
                argument [key, v] or [key, None], result [key, v]
mutex           acquire(); release()
multi-register  txn([["read" | "write", key, v], ...]), result the same list with the values read
list-append     txn([["append" | "r", key, v], ...]): a read shows the whole list; rw-register with "w" for "append"
set             add(v); read() -> list of members; set-full: reads may miss for a while what was added
counter         add(n); read() -> sum
bank            transfer({from, to, amount}); read() -> {account: balance}
"""

MAELSTROM_WORKLOADS: Final[Mapping[str, str]] = {
    "broadcast": "set-full",
    "g-set": "set-full",
    "g-counter": "counter --assume counter-reads=final",
    "pn-counter": "counter --assume counter-reads=final",
    "lin-kv": "cas-register",
    "kafka": "append-log",
    "txn-list-append": "list-append",
    "txn-rw-register": "rw-register",
}
"""The workloads of Maelstrom, each with the model and the options that judge its histories."""

FINAL_READ: Final = "final"
"""The argument of a counter's read that is judged alone, against the sum of all additions, if all reads have it."""

TRANSACTIONS: Final = ("list-append", "rw-register")
"""The models of transactions, which are checked for an isolation level."""

STEPS: Final[Mapping[str, str]] = {
    "read": "read", "r": "read", "write": "write", "w": "write", "lease": "lease", "revoke": "revoke",
}  # fmt: skip
"""The names of the steps of `multi-register`, and what each stands for.

`["lease", key, id]` attaches a key to a lease until it is written again; `["revoke", key, id]` deletes it if it is.
"""

OPERATIONS: Final[Mapping[str, tuple[str, ...]]] = {
    "bank": ("transfer", "read"),
    "counter": ("add", "read"),
    "list-append": ("txn",),
    "rw-register": ("txn",),
    "set-full": ("add", "read"),
}
"""The operations of models that get their values as the file has them; a transaction is `txn` with a list of steps."""


@runtime_checkable
class Model(Protocol):
    """A sequential specification written by a user. States and keys must be hashable and are never changed in place.

    An operation of unknown outcome comes with `outcome == "info"`; `step` then says what it would do if it happened.
    Optional methods: `partition(op) -> Hashable` names the independent object that an operation belongs to;
    `pure(op) -> bool` is True for operations that never change *any* state (reads, not writes of the present value);
    `may_reach(state, op) -> bool` is False only if `op` can never become legal from `state`, whatever happens between.
    """

    def init(self) -> Hashable:
        """Return the state before the first operation (of each partition)."""

    def step(self, state: Any, op: Operation) -> tuple[bool, Hashable]:
        """Return (legal, next state)."""


# --- The methods of a user's model, and what is wrong with those of one.


MODEL_METHODS: Final = {"init": (), "step": ("state", "op")}
OPTIONAL_MODEL_METHODS: Final = {"partition": ("op",), "pure": ("op",), "may_reach": ("state", "op")}


def methods_of(model: object) -> dict[str, tuple[str, ...]]:
    """Return the methods that the search will call on a model, each with the names of its arguments."""
    present = {name: names for name, names in OPTIONAL_MODEL_METHODS.items() if getattr(model, name, None) is not None}
    return {**MODEL_METHODS, **present}


def model_mistakes(model: object) -> Iterator[str]:
    """Yield a text for each method that a model lacks, or that takes other arguments than the search passes."""
    for name, arguments in methods_of(model).items():
        header = method_header(name, arguments)
        if not callable(method := getattr(model, name, None)):
            yield f"it lacks the method {header}"
        elif not takes(method, arguments):
            yield f"{name}() takes other arguments than {header}"


def method_header(name: str, arguments: tuple[str, ...]) -> str:
    """Return a method as its definition begins, such as "client(self, node)"."""
    return f"{name}({', '.join(('self', *arguments))})"


def takes(method: Callable[..., Any], arguments: tuple[str, ...]) -> bool:
    """Return whether a method accepts this number of positional arguments."""
    try:
        inspect.signature(method, annotation_format=Format.FORWARDREF).bind(*arguments)
    except TypeError:
        return False
    except ValueError:  # a compiled method does not tell its arguments
        return True
    return True
