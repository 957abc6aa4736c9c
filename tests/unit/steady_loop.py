"""An event loop on which no time passes while the machine stalls, and whose ports are nobody else's.

Whole clusters live in the process of a unit test. When that gets no CPU for a second, a second is over for all
who wait, and nobody could answer: a leader is deposed, a send ends as unknown, and the product is right. Here time
passes while the loop waits, as long as it meant to wait, and while its thread has a CPU. It never goes faster
than the machine's clock.

Both count in short pieces. A wait for another process or thread is long, and those stall with the machine. And a
single turn may compute for long: the garbage of thousands of tests takes 0.2 s to collect, as long as some time-outs.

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


class Waiting(selectors.DefaultSelector):
    """Counts for how long the loop has waited."""

    waited_s = 0.0

    def select(self, timeout=None):
        left = math.inf if timeout is None else max(0.0, timeout)
        while True:
            piece = min(left, WAIT_S)
            began = time.monotonic()
            used = time.thread_time()
            found = super().select(piece)
            passed = time.monotonic() - began - (time.thread_time() - used)  # the loop counts what the thread computes
            self.waited_s += min(max(0.0, passed), piece)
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
