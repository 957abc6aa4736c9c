"""Tries on a scratch folder whether this machine lets the lab hold a program at a file operation."""

import asyncio
import contextlib
import os
import subprocess
from pathlib import Path
from typing import Final

from lab.cluster.file_calls.gate import FileGate
from lab.cluster.kernel.parent_thread import ParentThread
from lab.infrastructure import NodeSpec
from nemesis.file_moments import FileMoment

TRIAL_S: Final = 20.0
REMEDY: Final = "needs Linux 5.19 or newer, and in a container: --security-opt seccomp=unconfined --cap-add SYS_PTRACE"


async def why_no_call_is_held(folder: Path) -> str:
    """Return why `mkdir` cannot be held before it makes a folder in this one, with a remedy; empty if it can. Raises
    LeverError and OSError."""
    spec, made = NodeSpec("trial", "trial", (), 0, folder, store=folder), folder / "made"
    gate = FileGate({spec.name: "trial"}, with_writes=False)
    async with contextlib.AsyncExitStack() as stack:
        parent_thread = stack.enter_context(contextlib.closing(ParentThread()))
        await gate.open(parent_thread)
        stack.push_async_callback(gate.close)
        argv, env, descriptors = gate.filtered_command(spec, 1, ["mkdir", str(made)], dict(os.environ))
        trap = await gate.arm(FileMoment.parse(f"create:{made.name}"), ())
        program = await parent_thread.run(
            lambda: subprocess.Popen(argv, env=env, pass_fds=descriptors, stderr=subprocess.PIPE)
        )
        stack.callback(program.kill)
        held = asyncio.ensure_future(trap.operation())
        ended = asyncio.ensure_future(asyncio.to_thread(program.communicate))
        await asyncio.wait((held, ended), timeout=TRIAL_S, return_when=asyncio.FIRST_COMPLETED)
        is_held = held.done() and held.exception() is None and not made.exists()
        held.cancel()
        program.kill()
        error_output = (await ended)[1].decode(errors="replace").strip()
    return "" if is_held else f"{error_output or 'the calls of a program cannot be read'}; {REMEDY}"
