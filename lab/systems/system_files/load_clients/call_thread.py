"""Runs the code of a broker's Python adapter in a thread of its own, so that a hung call holds up nothing else."""

import asyncio
import contextlib
import inspect
import queue
import threading
import weakref
from collections.abc import Awaitable, Callable
from concurrent.futures import Future
from typing import Any

Job = tuple[Callable[[], Any], Future[Any]]


class NoReturnError(TimeoutError):
    """A call has not returned in time, and may still occupy its thread."""

    def __init__(self, *args: object, waited_s: float = 0.0) -> None:
        super().__init__(*args)
        self.waited_s = waited_s


def call_name(method: Callable[..., Any]) -> str:
    """Return the name of a system file's method, for a message."""
    return str(getattr(method, "__name__", type(method).__name__))


def _done_or_timeout(result: asyncio.Future[Any], timeout_s: float) -> asyncio.Future[None]:
    """Return a future that is done as soon as ``result`` is, or after the timeout. Every send waits here, and
    `asyncio.wait` would lower the highest rate."""
    loop = result.get_loop()
    waiter: asyncio.Future[None] = loop.create_future()

    def wake(_: object = None) -> None:
        timer.cancel()
        if not waiter.done():
            waiter.set_result(None)

    timer = loop.call_later(timeout_s, wake)
    result.add_done_callback(wake)
    return waiter


async def _result_within(result: asyncio.Future[Any], timeout_s: float) -> Any:
    """Return the result of a future, or cancel it and raise NoReturnError. This does not wait for the cancellation,
    which a library may ignore."""
    left_s = timeout_s
    try:
        while left_s > 0 and not result.done():
            await _done_or_timeout(result, min(left_s, 1.0))
            left_s -= 1.0
    finally:
        is_late = result.cancel()
    if is_late or result.cancelled():
        raise NoReturnError(f"it did not return within {timeout_s:g} s", waited_s=timeout_s)
    return result.result()


class CallsInLoop:
    """Takes the place of `CallThread` for code that never blocks: it runs in the caller's event loop. Passing each
    call to a thread and back costs more CPU time than a send itself."""

    async def call(self, call: Callable[[], Any], timeout_s: float) -> Any:
        """See `CallThread`."""
        if not inspect.isawaitable(result := call()):
            return result
        return await _result_within(asyncio.ensure_future(result), timeout_s)

    def close(self) -> None:
        """There is no thread to end."""


class CallThread:
    """A daemon thread that carries out calls one after the other; a call may block, or return an awaitable.

    From the first awaitable on, the thread has an event loop, which runs between calls, too, because asynchronous
    libraries keep tasks in the background. Blocking calls run outside of that loop, so they may start one of their own.
    ``enter`` moves the thread into the network of a host; threads that a library starts from it inherit that network.
    """

    def __init__(self, enter: Callable[[], None] = lambda: None) -> None:
        self._enter = enter
        self._loop: asyncio.AbstractEventLoop | None = None
        self._jobs: queue.SimpleQueue[Job | None] = queue.SimpleQueue()
        self._has_new_job = asyncio.Event()
        self._awaited: tuple[Future[Any], asyncio.Future[Any]] | None = None  # the newest, after its call's future
        self._given_up: weakref.WeakSet[Future[Any]] = weakref.WeakSet()
        self._thread = threading.Thread(target=self._serve, name="brokerlab-system-call", daemon=True)
        self._thread.start()

    @property
    def alive(self) -> bool:
        """Whether the thread still runs; after `close` that means that a call hangs."""
        return self._thread.is_alive()

    def submit(self, call: Callable[[], Any]) -> Future[Any]:
        """Queue a call, and return the future of its result."""
        future: Future[Any] = Future()
        future.set_running_or_notify_cancel()  # a caller that gives up must not cancel the future under the thread
        self._queue((call, future))
        return future

    async def call(self, call: Callable[[], Any], timeout_s: float) -> Any:
        """Return the result of a call. Raises what the call raises, or NoReturnError; a coroutine is cancelled then,
        while a blocking call goes on. A pause of this whole process uses up one second of the time at most, since the
        call is paused, too."""
        result = asyncio.wrap_future(future := self.submit(call))
        try:
            return await _result_within(result, timeout_s)
        finally:
            if result.cancelled():
                self._given_up.add(future)
                self._call_in_loop(self._cancel_given_up)

    def close(self) -> None:
        """End the thread after the queued calls, without waiting for it."""
        self._queue(None)

    def _queue(self, job: Job | None) -> None:
        self._jobs.put(job)
        self._call_in_loop(self._has_new_job.set)

    def _call_in_loop(self, callback: Callable[[], None]) -> None:
        if self._loop is not None:
            with contextlib.suppress(RuntimeError):  # the thread has ended, and has closed its loop
                self._loop.call_soon_threadsafe(callback)

    def _cancel_given_up(self) -> None:
        if self._awaited is not None and self._awaited[0] in self._given_up:
            self._awaited[1].cancel()

    def _serve(self) -> None:
        entered = False
        while (job := self._next_job()) is not None:
            call, future = job
            try:
                if not entered:
                    self._enter()
                    entered = True
                result = call()
                future.set_result(self._awaited_result(future, result) if inspect.isawaitable(result) else result)
            except Exception as error:
                future.set_exception(error)
            except BaseException as error:  # these would end the caller, too
                future.set_exception(RuntimeError(repr(error)).with_traceback(error.__traceback__))
        if self._loop is not None:
            _close(self._loop)

    def _next_job(self) -> Job | None:
        while self._loop is not None and self._jobs.empty():
            self._loop.run_until_complete(self._has_new_job.wait())
            self._has_new_job.clear()
        return self._jobs.get()

    def _awaited_result(self, future: Future[Any], awaitable: Awaitable[Any]) -> Any:
        if self._loop is None:
            self._loop = asyncio.new_event_loop()
            self._loop.set_exception_handler(lambda loop, context: None)  # a library's failed background task
        task = asyncio.ensure_future(awaitable, loop=self._loop)
        self._awaited = future, task
        self._loop.call_soon(self._cancel_given_up)  # its time may have been over before there was a loop
        return self._loop.run_until_complete(task)


def _close(loop: asyncio.AbstractEventLoop) -> None:
    tasks = asyncio.all_tasks(loop)
    for task in tasks:
        task.cancel()
    with contextlib.suppress(ValueError):  # there are no tasks
        loop.run_until_complete(asyncio.wait(tasks, timeout=1))
    loop.close()
