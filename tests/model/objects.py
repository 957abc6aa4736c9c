"""An object for each model on the log of the model broker. The newest entry of a key has its whole state.

The clients undo or overwrite their changes at once wherever the model allows it, so only the lab can keep any.
"""

import asyncio
import json
from itertools import count

from brokerlab.workload import NotApplied, Operation, Rejected
from tests.model.system import BROKER

ROUNDS = {
    "register": lambda n: [("write", n), ("read", None)],
    "cas-register": lambda n: [("cas", [None, n]), ("cas", [n, None])],
    "kv": lambda n: [("put", n), ("get", None)],
    "kv-append": lambda n: [("append", f"{n},"), ("get", None)],
    "mutex": lambda n: [("acquire", n), ("release", n)],
    "fifo-queue": lambda n: [("enqueue", n), ("dequeue", None)],
    "total-queue": lambda n: [("enqueue", n), ("drain", None)],
    "append-log": lambda n: [("append", [None, n]), ("read", [99, None])],
    "set": lambda n: [("add", n), ("read", None)],
    "set-full": lambda n: [("add", n), ("read", None)],
    "counter": lambda n: [("add", 1), ("read", None)],
    "bank": lambda n: [("read", None), ("transfer", {"from": 0, "to": 1, "amount": 1})],
    "multi-register": lambda n: [("txn", [["write", "x", n]]), ("txn", [["read", "x", None]])],
    "rw-register": lambda n: [("txn", [["w", "x", n]]), ("txn", [["r", "x", None]])],
    "list-append": lambda n: [("txn", [["append", "x", n]]), ("txn", [["r", "x", None]])],
    "stack": lambda n: [("push", n), ("pop", None)],
    "tickets": lambda n: [("draw", n)],
}


class Stack:
    def init(self):
        return ()

    def step(self, state, op):
        if op.f == "push":
            return True, (*state, op.argument)
        return op.outcome == "info" or op.result == (state[-1] if state else None), state[:-1]


class Tickets:
    def init(self):
        return 0

    def step(self, state, op):
        return op.outcome == "info" or op.result == state, state + 1


OWN_MODELS = {"stack": Stack, "tickets": Tickets}


def pop_all(_workload, key):
    while (yield Operation("pop", key=key)).value is not None:
        pass


class Objects:
    kind = ""
    fixed_key = None
    lease_s = 1e9
    kept_s = 1e9  # after this time the keys expire that the lab keeps
    closes_s = 1e9  # from then on they are all missing, even new ones
    if_missing = None  # what a read of a missing key raises

    def __init__(self):
        self.model = OWN_MODELS.get(self.kind, self.kind)
        self.numbers = count()
        self.first_used = {}

    def operations(self, process):
        while True:
            self.run = process.key.partition("-")[2]  # the lab looks for it in the stores
            key = self.fixed_key or process.key
            for name, value in ROUNDS[self.kind](process.fresh()):
                outcome = yield Operation(name, value, key=key)
                if name == "acquire" and not outcome.ok:
                    break

    def client(self, node):
        if not BROKER.get().works(node.name):
            raise ConnectionRefusedError
        return Client(self, node.name)


class Client:
    def __init__(self, workload, node):
        self.workload = workload
        self.broker = BROKER.get()
        self.node = node

    async def invoke(self, operation, timeout_s):
        await asyncio.sleep(self.broker.scenario.behaviour.latency_s)
        log = self.broker.partitions[0]
        if not self.broker.works(self.node) or not log.can_commit(leader := self.broker.server(self.node, log)):
            raise NotApplied("no leader")
        prefix = f"{operation.key}-{self.workload.run} ".encode()
        newest = next((entry.body for entry in reversed(log.readable(leader)) if entry.body.startswith(prefix)), b"[]")
        items = json.loads(newest.removeprefix(prefix))
        if operation.key.startswith("kept"):
            age_s = self.broker.now - self.workload.first_used.setdefault(operation.key, self.broker.now)
            has_closed = self.broker.now - min(self.workload.first_used.values()) > self.workload.closes_s
            items = [] if age_s > self.workload.kept_s or has_closed else items
            if self.workload.if_missing and not items and operation.name in ("read", "dequeue"):
                raise self.workload.if_missing
        changed, result = self.apply(items, operation.name, operation.value)
        if changed != items:
            message = self.broker.message(b"%d" % next(self.workload.numbers), 0)
            self.broker.store(leader, message, prefix + json.dumps(changed).encode())
        return result

    def apply(self, items, name, value):
        """Return the items after an operation, and its result."""
        first, last = (items[0], items[-1]) if items else (None, None)
        if name == "txn":
            ((step, key, argument),) = value
            items, result = self.apply(items, step, argument)
            return items, [[step, key, argument or result]]
        if name in ("read", "get", "r"):
            return items, self.shown(items, value)
        if (name == "cas" and value[0] != last) or (name == "acquire" and items and self.broker.now < last):
            raise Rejected
        if name == "cas":
            return value[1:], None
        if self.workload.kind == "append-log":
            return [*items, value[1]], [len(items), value[1]]
        effects = {
            "acquire": ([self.broker.now + self.workload.lease_s], None),
            "release": ([], None),
            "dequeue": (items[1:], first),
            "drain": ([], items),
            "pop": (items[:-1], last),
            "draw": ([*items, value], len(items)),
        }
        return effects.get(name, ([*items, value], None))

    def shown(self, items, argument):
        match self.workload.kind:
            case "append-log":
                return [argument[0], items[argument[0]] if argument[0] < len(items) else None]
            case "set" | "set-full" | "list-append":
                return items
            case "kv-append":
                return "".join(items)
            case "counter":
                return sum(items)
            case "bank":
                return [1000 - len(items), 1000 + len(items)]
        return items[-1] if items else None

    def close(self):
        """Do nothing: the model does not notice that a client has left."""
