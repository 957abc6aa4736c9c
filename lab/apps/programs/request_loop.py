"""The helper process of `lab try --request`: repeats the user's command, and prints a line with each outcome.

Its arguments are the path of its `SINGLY` file, the pattern for the keys in a request's output, which may be empty, and
the command.
"""

import asyncio
import itertools
import re
import secrets
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from lab.apps.programs.program_output import decode_line, keys_in
from lab.apps.programs.request_command import KEY

ACKNOWLEDGED: Final = "acknowledged "
INTERVAL_S: Final = 0.1
LONGEST_INTERVAL_S: Final = 0.5
WAITING_PER_INTERVAL: Final = 10
"""Each so many requests that a service has not reached yet add an interval, so that a slow one is not overrun."""
RUNNING_MAX: Final = 200
SHOWN_CHARS: Final = 500
SINGLY: Final = "singly"
"""While this file exists in the program's folder, each request waits for the one before."""
FIRST_KEYS: Final = range(10**9, 2**31 - 10**7)
"""Keys have ten digits, and fit a column of 32 bits. Each run begins at a random one, so earlier rows do no harm."""


async def repeat(command: Sequence[str], pattern: re.Pattern[str] | None, singly: Path) -> None:
    """Start requests until the process is killed. None waits for another, unless the file ``singly`` exists."""
    running: dict[int, asyncio.Task[None]] = {}
    last_ended = 0

    async def run(key: int) -> None:
        nonlocal last_ended
        try:
            lines = await outcome_lines(command, str(key), pattern)
            sys.stdout.write("".join(f"{line}\n" for line in lines))
            sys.stdout.flush()
            last_ended = max(last_ended, key)
        finally:
            del running[key]

    for key in itertools.count(secrets.choice(FIRST_KEYS)):
        if len(running) >= RUNNING_MAX:  # the oldest stay, since a late answer may be a wrong one
            list(running.values())[RUNNING_MAX // 2].cancel()
        running[key] = asyncio.create_task(run(key))
        waiting = sum(other > last_ended for other in running)
        await asyncio.sleep(min(LONGEST_INTERVAL_S, INTERVAL_S * (1 + waiting // WAITING_PER_INTERVAL)))
        while (newest := running.get(key)) and singly.exists():  # noqa: ASYNC240
            await asyncio.wait([newest], timeout=INTERVAL_S)


async def outcome_lines(command: Sequence[str], key: str, pattern: re.Pattern[str] | None) -> list[str]:
    """Make one request, and return a line for each key that it has acknowledged, or one that says why there is none."""
    pipe, nothing = asyncio.subprocess.PIPE, asyncio.subprocess.DEVNULL
    words = [word.replace(KEY, key) for word in command]
    try:
        process = await asyncio.create_subprocess_exec(*words, stdin=nothing, stdout=pipe, stderr=pipe)
    except OSError as error:
        return [f"a request could not be started: {error.strerror}"]
    try:
        outputs = await process.communicate()
    finally:
        if process.returncode is None:
            process.kill()
    lines = [decode_line(line) for output in outputs for line in output.splitlines()]
    shown = " ".join(" ".join(lines).split())[:SHOWN_CHARS] or "no output"
    if process.returncode:
        return [f"a request ended with exit code {process.returncode}: {shown}"]
    if pattern is None:
        return [ACKNOWLEDGED + key]
    keys = dict.fromkeys(found for line in lines for found in keys_in(pattern, line, skips_negated=True))
    return [ACKNOWLEDGED + found for found in keys] or [f"the pattern finds no key in a request's output: {shown}"]


if __name__ == "__main__":
    asyncio.run(repeat(sys.argv[3:], re.compile(sys.argv[2]) if sys.argv[2] else None, Path(sys.argv[1])))
