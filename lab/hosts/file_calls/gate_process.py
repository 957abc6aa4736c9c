"""The helper process that answers the system calls which seccomp intercepts, and blocks the one a fault waits for.

That is a node's file operation, or a write of a user's consumer.

It is no thread of the lab, because every call would then wait for the lab's interpreter lock. Each node has a thread,
since looking at a file on a hung disk blocks. The lab and this process exchange lines of JSON; see `gate`.
"""

import contextlib
import dataclasses
import json
import os
import socket
import sys
import threading
from collections import Counter
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from lab.hosts.file_calls.decoding import Change, Decoder
from lab.hosts.file_calls.listener import Listener
from lab.hosts.file_calls.program_writes import ProgramWrites
from lab.hosts.file_calls.system_calls import SYNCFS
from nemesis.timing.file_moments import FileCall, FileMoment, FileOperation, OperationKind, pattern_for
from nemesis.timing.write_orders import WriteOrder, WriteState

PRIORITY: Final = -10  # where that is allowed: on a busy machine, every call waits until this process gets a CPU
KINDS_MOST: Final = 2000
DESCRIPTION_BYTES: Final = 65536


@dataclass(slots=True)
class Trap:
    """One wait of the lab. ``crashed_at`` has the texts of the kinds that are not new."""

    number: int
    moment: FileMoment
    nodes: frozenset[str]
    crashed_at: frozenset[str]
    matches: Counter[str] = field(default_factory=Counter)  # by node
    has_sprung: bool = False
    released: threading.Event = field(default_factory=threading.Event)

    def springs_at(self, node: str, kind: OperationKind, path: str) -> bool:
        """Count a node's file operation if it matches this trap, and return whether it is the one that the trap waits
        for."""
        if self.has_sprung or (self.nodes and node not in self.nodes) or not self.moment.matches(kind.call, path):
            return False
        self.matches[node] += 1
        is_new = self.moment.nth is None and kind.text not in self.crashed_at
        self.has_sprung = is_new or self.matches[node] == self.moment.nth
        return self.has_sprung


class Gate:
    """The traps, and the count of each kind of operation. ``lab`` is the socket for orders and answers."""

    def __init__(self, lab: socket.socket) -> None:
        self._lab = lab
        self._lock = threading.Lock()
        self._traps: dict[int, Trap] = {}
        self._counts: Counter[OperationKind] = Counter()
        self._programs: dict[str, ProgramWrites] = {}  # the newest start of each

    def obey(self) -> None:
        """Carry out the lab's orders until it closes the socket."""
        with self._lab.makefile("rb") as orders:
            for order in map(json.loads, orders):
                with self._lock:
                    self._tell({"answers": order["number"], "value": self._carry_out(order)})

    def accept(self, launchers: socket.socket) -> None:
        """Start a thread for each node or program that a launcher hands over."""
        while True:
            description, listeners, _, _ = socket.recv_fds(launchers, DESCRIPTION_BYTES, 1)
            if not description:
                return
            listener = Listener(listeners[0])
            started = json.loads(description)
            if "store_paths" in started:
                threading.Thread(target=self._serve, args=(listener, started), daemon=True).start()
            else:
                program = ProgramWrites(listener, started["output"], started["servers"], started["sends"])
                self._programs[started["name"]] = program
                threading.Thread(target=program.serve, daemon=True).start()

    def _carry_out(self, order: dict[str, Any]) -> object:
        """Carry out one order of the lab, and return the value of its answer.

        It arms a trap, releases one, decides about a program's writes, or takes the counts of operations since the last
        such order.
        """
        if order["do"] == "writes":
            program = self._programs.get(order["program"])
            state = program.obey(msgspec.convert(order["order"], WriteOrder)) if program else WriteState()
            return msgspec.to_builtins(state)
        if order["do"] == "arm":
            moment = FileMoment(frozenset(map(FileCall, order["calls"])), order["pattern"], order["nth"])
            trap = Trap(order["number"], moment, frozenset(order["nodes"]), frozenset(order["crashed_at"]))
            self._traps[trap.number] = trap
        elif order["do"] == "release":
            self._traps.pop(order["trap"]).released.set()
        else:
            counts = self._counts
            self._counts = Counter()
            return {kind.text: count for kind, count in counts.items()}
        return None

    def _tell(self, message: dict[str, object]) -> None:
        """Send a message to the lab, as one line of JSON."""
        self._lab.sendall(json.dumps(message).encode() + b"\n")

    def _serve(self, listener: Listener, node: dict[str, Any]) -> None:
        """Answer the filtered system calls of one start of a node, until its last process has ended.

        Each call is allowed to go on at once, unless a trap waits for it: then it is held until the lab releases the
        trap.
        """
        decoder = Decoder(node["store_paths"])
        for call in listener.calls():
            if call.kind is SYNCFS:  # on whichever file, since a container has paths of its own
                with self._lock:
                    self._tell({"syncfs": node["name"]})
            for change in decoder.changes(call.thread, call.kind, call.arguments):
                if (trap := self._sprung_trap(node, change)) is not None:
                    trap.released.wait()  # the calls of the node's other threads wait, too
            listener.let_pass(call)
        listener.close()

    def _sprung_trap(self, node: dict[str, Any], change: Change) -> Trap | None:
        """Count a node's file operation. If a fault is waiting for it, tell the lab and return that wait (the trap);
        otherwise None."""
        kind = OperationKind(node["role"], change.call, pattern_for(change.path))
        with self._lock:
            # The limit bounds the memory if a node keeps producing new patterns of paths.
            if kind in self._counts or len(self._counts) < KINDS_MOST:
                self._counts[kind] += 1
            for trap in self._traps.values():
                if trap.springs_at(node["name"], kind, change.path):
                    operation = FileOperation(
                        node=node["name"], role=node["role"], incarnation=node["incarnation"], **change._asdict()
                    )
                    self._tell({"trap": trap.number, "operation": dataclasses.asdict(operation)})
                    return trap
        return None


def _end_at_error(failure: threading.ExceptHookArgs) -> None:
    """End the process, which the lab notices. A node whose thread alone had ended would hang, and be blamed for it."""
    sys.excepthook(failure.exc_type, failure.exc_value or failure.exc_type(), failure.exc_traceback)
    os._exit(1)


def main() -> None:
    """Run ``gate_process LAB LAUNCHERS``; both are descriptors of sockets."""
    lab, launchers = (socket.socket(fileno=int(descriptor)) for descriptor in sys.argv[1:])
    threading.excepthook = _end_at_error
    with contextlib.suppress(PermissionError):
        os.nice(PRIORITY)
    gate = Gate(lab)
    threading.Thread(target=gate.accept, args=(launchers,), daemon=True).start()
    with contextlib.suppress(ConnectionError):
        gate.obey()


if __name__ == "__main__":
    main()
