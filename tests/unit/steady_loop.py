"""An event loop on which no time passes while the machine stalls, and whose ports are nobody else's.

Whole clusters live in the process of a unit test. When that gets no CPU for a second, a second is over for all
who wait, and nobody could answer: a leader is deposed, a send ends as unknown, and the product is right. Here time
passes while the loop waits, as long as it meant to wait, and while its thread has a CPU. It never goes faster
than the machine's clock.

Both count in short pieces. A wait for another process or thread is long, and those stall with the machine. And a
single turn may compute for long: the garbage of thousands of tests takes 0.2 s to collect, as long as some time-outs.

The disk stalls, too, when other processes write much. A candidate whose vote takes 0.3 s to sync rightly begins another
election. So only the beginning of a wait for the nodes' disk counts.

A port that the kernel gave is free when its server has ended, and another test, in another process, may be given it. A
slave that looks for its dead master would find a stranger there, of a group with the same name.
"""

import asyncio
import math
import selectors
import socket
import time

WAIT_S = 0.02
"""The longest wait that counts whole, however long the machine took over it."""
TURN_S = 0.005
"""The most that counts of what is computed between two looks at the time."""
DISK_S = 0.02
"""The most that counts of a wait for one operation of the disk."""
HUNG_S = 30.0
"""The real time after which such an operation stops the clock no longer, so that a test's deadline can pass."""


class Waiting(selectors.DefaultSelector):
    """Counts for how long the loop has waited."""

    def __init__(self):
        super().__init__()
        self.waited_s = 0.0
        self.disk_operations = {}
        """The futures of unfinished operations, each with `waited_s` and the real time at its beginning."""

    def _time_until_disk_stalls(self):
        now = time.monotonic()
        begins = [waited_s for waited_s, began in self.disk_operations.values() if now - began < HUNG_S]
        return max(0.0, min(begins, default=math.inf) + DISK_S - self.waited_s)

    def select(self, timeout=None):
        left = math.inf if timeout is None else max(0.0, timeout)
        while True:
            piece = min(left, WAIT_S)
            began = time.monotonic()
            used = time.thread_time()
            found = super().select(piece)
            passed = time.monotonic() - began - (time.thread_time() - used)  # the loop counts what the thread computes
            self.waited_s += min(max(0.0, passed), piece, self._time_until_disk_stalls())
            left -= piece
            if found or left <= 0:
                return found


class SteadyLoop(asyncio.SelectorEventLoop):
    """What `asyncio.run` runs in unit tests."""

    def __init__(self):
        self._waiting = Waiting()
        self._begun = time.monotonic()
        self._computed = 0.0
        self._used = time.thread_time()
        self._kept = []
        super().__init__(self._waiting)

    def run_forever(self):
        self._used = time.thread_time()  # it may have been made in another thread
        super().run_forever()

    def time(self):
        used = time.thread_time()
        self._computed += min(max(0.0, used - self._used), TURN_S)
        self._used = used
        return self._begun + self._waiting.waited_s + self._computed

    def hide_stall_of(self, disk_operation):
        """Let at most `DISK_S` of waiting count until this future is done, and return it."""
        self._waiting.disk_operations[disk_operation] = (self._waiting.waited_s, time.monotonic())
        disk_operation.add_done_callback(self._waiting.disk_operations.pop)
        return disk_operation

    def run_in_executor(self, executor, func, *args):
        future = super().run_in_executor(executor, func, *args)
        is_disk_thread = getattr(executor, "_thread_name_prefix", "") in ("log-sync", "table-sync")
        return self.hide_stall_of(future) if is_disk_thread else future

    async def create_server(self, protocol_factory, host=None, port=None, **options):
        if port == 0 and isinstance(host, str) and host.startswith("127."):
            kept = socket.socket()
            self._kept.append(kept)
            kept.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # so that the server may have it, too
            kept.bind((host, 0))
            port = kept.getsockname()[1]
        return await super().create_server(protocol_factory, host, port, **options)

    def close(self):
        for kept in self._kept:
            kept.close()
        super().close()
