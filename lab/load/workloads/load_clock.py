"""The clocks of the load and of the faults. Operations start at their scheduled times and never wait for the answers to
others (open loop). The faults' clock also stands still while the machine stalls.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from lab.infrastructure import MACHINE_CLOCK, Clock
from lab.load.workloads.stall_meter import StallMeter

CATCH_UP_NS: Final = (
    2_000_000_000  # an operation that is later than this is skipped and counted, so that no burst follows a pause
)
LATE_NS: Final = 50_000_000


class _StopEvent(asyncio.Event):
    """An event with a time limit for waiting. Every operation of the load waits here, and `asyncio.timeout` would
    cancel its task and raise two exceptions each time."""

    def __init__(self) -> None:
        super().__init__()
        self._sleepers: dict[asyncio.Future[bool], None] = {}

    def set(self) -> None:
        super().set()
        for sleeper in self._sleepers:
            _wake(sleeper, True)

    async def is_set_within(self, seconds: float) -> bool:
        """Wait until the event is set, but at most so long; return whether it was set."""
        if self.is_set():
            return True
        loop = asyncio.get_running_loop()
        sleeper: asyncio.Future[bool] = loop.create_future()
        timer = loop.call_at(loop.time() + seconds, _wake, sleeper, False)
        self._sleepers[sleeper] = None
        try:
            return await sleeper
        finally:
            timer.cancel()
            del self._sleepers[sleeper]


def _wake(sleeper: asyncio.Future[bool], is_set: bool) -> None:
    if not sleeper.done():
        sleeper.set_result(is_set)


class LoadClock:
    """Nanoseconds since the load began, on the machine's monotonic clock. Setting ``stopped`` ends the load."""

    def __init__(self, begin_monotonic_ns: int, clock: Clock = MACHINE_CLOCK) -> None:
        self._clock = clock
        self.begin = begin_monotonic_ns
        self.stopped = _StopEvent()
        self.when_late: Callable[[], None] = lambda: None
        """Called before an operation that is very late, as after a pause of the worker: the load may have ended."""
        self.is_idle = False
        """Whether the operations that become due are left out."""
        self.joined_ns = 0
        """When this worker joined the load. Earlier operations belong to a killed worker, and are not repeated."""
        self.end_ns: int | None = None
        """Operations from this time on wait until the lab prolongs the load, or stops it."""

    def now(self) -> int:
        """Return the nanoseconds since the load began."""
        return self._clock.monotonic_ns() - self.begin

    def before(self, ago_ns: int) -> int:
        """Return what this clock showed so many nanoseconds of real time ago."""
        return self.now() - ago_ns

    async def await_steady_machine(self) -> bool:
        """Wait until the last stall of the machine is long enough ago for a fault; return False if the load is stopped
        meanwhile. Only a `ScheduleClock` knows of stalls."""
        return True

    def restart(self) -> None:
        """Count from now on, as the faults of a run do when its stores have aged."""
        self.begin += self.now()

    async def wait_until_unless_stopped(self, at_ns: int) -> bool:
        """Wait until this time of the load; return False if the load is stopped meanwhile."""
        late_ns = self.now() - at_ns
        if late_ns < 0:
            if await self.stopped.is_set_within(-late_ns / 1e9):
                return False
            late_ns = self.now() - at_ns
        if late_ns > LATE_NS:
            self.when_late()
        return not self.stopped.is_set()

    async def sleep_unless_stopped(self, seconds: float) -> bool:
        """Pause; return False if the load is stopped meanwhile."""
        return await self.wait_until_unless_stopped(self.now() + int(seconds * 1e9))

    def too_late(self, at_ns: int) -> bool:
        """Return whether an operation scheduled for this time is too late to be started."""
        return self.now() - at_ns > CATCH_UP_NS


# --- The lab's own clock of the load. It stops during the machine's stalls, so faults keep their order and distances.

POLL_S: Final = 0.05


class ScheduleClock(LoadClock):
    """Nanoseconds since the load began, without the time that a meter of stalls has taken out."""

    def __init__(self, begin_monotonic_ns: int, clock: Clock, meter: StallMeter) -> None:
        super().__init__(begin_monotonic_ns, clock)
        self._meter = meter
        self._waiting_faults = asyncio.Lock()  # releases them in the order in which they became due

    def now(self) -> int:
        """See `LoadClock`."""
        return self.before(0)

    def before(self, ago_ns: int) -> int:
        """See `LoadClock`."""
        return self._meter.running_ns(ago_ns) - self.begin

    async def wait_until_unless_stopped(self, at_ns: int) -> bool:
        """See `LoadClock`. A wait during which the clock has stopped goes on."""
        while True:
            stopped_ns = self._meter.stopped_ns
            if not await super().wait_until_unless_stopped(at_ns):
                return False
            if self._meter.stopped_ns == stopped_ns or self.now() >= at_ns:
                return True

    async def await_steady_machine(self) -> bool:
        """See `LoadClock`."""
        async with self._waiting_faults:
            while self._meter.hold_if_unsettled():
                if await self.stopped.is_set_within(POLL_S):
                    return False
        return True
