"""Talks over pipes to the JVM that runs RocketMQ's Java clients: one line for each command, responses in any order.

The end of the JVM is noticed at once.
"""

import asyncio
import os
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from lab.errors import SetupError
from lab.hosts.kernel.parent_thread import die_with_parent
from lab.systems.downloads.jvm_locale import locale_variables
from lab.systems.rocketmq.clients.java.answers import Answer

LINE_MAX: Final = 8 * 1024 * 1024
"""The size limit of an answer in bytes. The largest, with the first bytes of 256 messages, is far below it."""
READY_S: Final = 60.0
STDERR_SHOWN: Final = 600


class JavaEnded(Exception):
    """The program ended while it was needed; the message contains the end of its stderr."""


class JavaConnection:
    """The connection to one running program. ``on_end`` is called with the reason if the program ends unexpectedly."""

    def __init__(self, process: asyncio.subprocess.Process, errors: Path, on_end: Callable[[str], None]) -> None:
        self._process = process
        self._errors = errors
        self._on_end = on_end
        self._number = 0
        self._waiting: dict[int, asyncio.Future[Answer]] = {}
        self._event_handlers: dict[str, Callable[[Answer], None]] = {}
        self._ended = ""
        self._closing = False
        self._ready = asyncio.Event()
        self._listener = asyncio.get_running_loop().create_task(self._listen())

    @classmethod
    async def start(cls, argv: Sequence[str], folder: Path, on_end: Callable[[str], None]) -> JavaConnection:
        """Run the program in ``folder``, and wait until it accepts commands. Raises SetupError if it does not."""
        errors = folder / "stderr"
        folder.mkdir(parents=True, exist_ok=True)  # noqa: ASYNC240 - one short call before anything runs
        with errors.open("ab") as sink:
            process = await asyncio.create_subprocess_exec(
                *argv,
                stdin=asyncio.subprocess.PIPE,
                stdout=asyncio.subprocess.PIPE,
                stderr=sink,
                cwd=folder,
                env={**os.environ, "JDK_JAVA_OPTIONS": "", **locale_variables()},
                limit=LINE_MAX,
                start_new_session=True,  # Ctrl-C must reach only the lab
                preexec_fn=partial(die_with_parent, os.getpid()),  # a paused JVM would not see its stdin close
            )
        connection = cls(process, errors, on_end)
        try:
            async with asyncio.timeout(READY_S):
                await connection._ready.wait()
        except TimeoutError:
            connection._ended = f"it was not ready within {READY_S:g} s"
        if connection._ended:
            await connection.close()
            raise SetupError(f"the Java client program did not start: {connection._ended}")
        return connection

    @property
    def pid(self) -> int:
        """The process id of the program."""
        return self._process.pid

    def listen(self, member: str, handle_event: Callable[[Answer], None]) -> None:
        """Call ``hear`` with each event that the program reports for this group member; it must not raise."""
        self._event_handlers[member] = handle_event

    async def call(self, *command: object) -> Answer:
        """Send one command and return its answer. Raises JavaEnded."""
        if self._ended or self._process.stdin is None:
            raise JavaEnded(self._ended)
        self._number += 1
        number = self._number
        future: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()
        self._waiting[number] = future
        try:
            self._process.stdin.write(f"{number} {' '.join(map(str, command))}\n".encode("ascii"))
            return await future
        finally:
            self._waiting.pop(number, None)

    async def close(self) -> None:
        """End the program. May be called twice."""
        self._closing = True
        if self._process.returncode is None:
            self._process.kill()
        await self._process.wait()
        await asyncio.wait([self._listener])

    async def _listen(self) -> None:
        stdout = self._process.stdout
        read_error = ""
        try:
            while stdout is not None and (line := await stdout.readline()):
                self._handle_line(line)
        except (ValueError, msgspec.DecodeError) as error:
            read_error = f"its answer cannot be read: {error}"
        if read_error and self._process.returncode is None:
            self._process.kill()
        code = await self._process.wait()
        self._ended = read_error or f"it ended with {code}{self._stderr_tail()}"
        self._ready.set()
        for future in self._waiting.values():
            if not future.done():
                future.set_exception(JavaEnded(self._ended))
        if not self._closing:
            self._on_end(self._ended)

    def _handle_line(self, line: bytes) -> None:
        answer: dict[str, Any] = msgspec.json.decode(line, type=dict[str, Any])
        if "ready" in answer:
            self._ready.set()
            return
        if "member" in answer:
            handle_event = self._event_handlers.get(str(answer["member"]))
            if handle_event is not None:
                handle_event(answer)
            return
        future = self._waiting.get(int(answer.get("id", 0)))
        if future is not None and not future.done():  # otherwise the caller has stopped waiting
            future.set_result(answer)

    def _stderr_tail(self) -> str:
        try:
            text = self._errors.read_text(encoding="utf-8", errors="replace").strip()
        except OSError:
            return ""
        return f": {text[-STDERR_SHOWN:]}" if text else ""
