"""Calls the methods of a user's fault, each in a thread of its own inside the network of its target's host."""

import asyncio
import shlex
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final

from lab.stages.extensions.loading import UserFile
from lab.systems.system_files.load_clients.call_thread import CallThread
from nemesis.command_step import TARGET_HOST
from nemesis.injectors.custom_injectors import Command, CommandResult
from nemesis.world import InjectorError

METHOD_TIMEOUT_S: Final = 60.0
QUOTED_OUTPUT_CHARS: Final = 200


@dataclass(frozen=True, slots=True)
class Node:
    """The target of a fault, as the user's methods get it. Its public members are promised."""

    name: str
    address: str
    port: int
    pid: int | None
    store: Path
    _run: Callable[[Command], CommandResult] = field(repr=False)

    def run(self, program: str | Path, *arguments: object, check: bool = True) -> subprocess.CompletedProcess[str]:
        """Run a program on the node's host. Raises RuntimeError if it times out, or with `check` if it fails."""
        if not isinstance(program, str | Path):
            raise TypeError('write each argument separately, as in node.run("kill", "-STOP", node.pid)')
        command = Command(tuple(map(str, (program, *arguments))), host=TARGET_HOST, exit_code=0 if check else None)
        result = self._run(command)
        if failure := result.failure(command):
            output = " ".join(result.output[-QUOTED_OUTPUT_CHARS:].split())
            raise RuntimeError(f"{shlex.join(result.argv)} {failure}" + (f": {output}" if output else ""))
        exit_code = -1 if result.exit_code is None else result.exit_code
        return subprocess.CompletedProcess(result.argv, exit_code, stdout=result.output)


class FileFault:
    """Implements `nemesis.injectors.custom_injectors.FaultCode`. The user's `inject` and `heal` run once and in this
    order, and go on if the caller is cancelled."""

    def __init__(self, file: UserFile, present_node: Callable[[], Node], enter_host: Callable[[], None]) -> None:
        self._file = file
        self._present_node = present_node
        self._enter_host = enter_host
        self._fault = file.new_fault()
        self._probe = file.new_fault()  # another instance, so that a flag which `inject` sets proves nothing
        self._injection: asyncio.Future[object] | None = None
        self._healing: asyncio.Future[object] | None = None

    @property
    def needs_healing(self) -> bool:
        """Whether the injection has begun, and the healing has not ended."""
        return self._injection is not None and not (self._healing is not None and self._healing.done())

    @property
    def may_exit(self) -> bool:
        """The user's `targets_may_exit`, which is true by default."""
        return bool(getattr(self._fault, "targets_may_exit", True))

    async def inject(self) -> None:
        """Call the user's `inject`."""
        self._injection = asyncio.ensure_future(self._call(self._fault.inject))
        await asyncio.shield(self._injection)

    async def is_active(self) -> bool:
        """Return the result of the user's `is_active`."""
        result = await self._call(self._probe.is_active)
        if not isinstance(result, bool):
            raise InjectorError(str(self._file.wrong_result(self._probe.is_active, result, "True or False")))
        return result

    async def heal(self) -> None:
        """Call the user's `heal`, or wait for the call that is under way."""
        if self._injection is not None:
            await asyncio.wait([self._injection])
        self._healing = self._healing or asyncio.ensure_future(self._call(self._fault.heal))
        await asyncio.shield(self._healing)

    async def _call(self, method: Any) -> object:
        """Return the result of a user's method. Raises InjectorError with the line of its exception."""
        call = partial(method, self._present_node())
        thread = CallThread(self._enter_host)  # a new one, since an earlier call may still hang
        try:
            return await thread.call(call, METHOD_TIMEOUT_S)
        except Exception as error:
            raise InjectorError(str(self._file.failure(error, method))) from None
        finally:
            thread.close()
