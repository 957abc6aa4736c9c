"""The handle of a user's application that runs on the test cluster: its output, the message ids in it, and its exit."""

import contextlib
import os
import re
import select
import signal
import threading
import time
from collections.abc import Collection, Mapping, Sequence
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, Final

from checkers.programs.observations import Exit, Keys, Observation, Start, Stop
from checkers.text.passwords import masked_text
from lab.apps.control.control_socket import ask
from lab.apps.control.program_requests import (
    EndProgram,
    GetProgram,
    OrderWrites,
    PauseProgram,
    ProcessEnd,
    ProgramState,
    ProgramWrites,
    StartProgram,
)
from lab.apps.control.program_requests import Supervision as Supervision
from lab.apps.programs.database import Database
from lab.apps.programs.program_output import Acknowledged, PrintedKeys, decode_line
from lab.errors import LabError, PlanError, ProgramError
from lab.recording.rundir import RunDir
from nemesis.timing.write_orders import WriteOrder
from nodes.pidfd import open_pidfd

POLL_S: Final = 0.01
RESTART_POLL_S: Final = 0.05
WAIT_S: Final = 60.0
END_S: Final = 10.0
GRACE_S: Final = 5.0
LINES_SHOWN: Final = 15


class Program:
    """A program that runs or has run. Its output, standard error included, is read while it is printed."""

    def __init__(
        self,
        folder: RunDir,
        name: str,
        command: StartProgram | Mapping[str, Any],
        acknowledged: str | Database | None,
        handled: str | Database | None = None,
        *,
        is_requested: bool = False,
        service: Program | None = None,
    ) -> None:
        """Start a program. The keys of one that ``is_requested`` are acknowledged by the program that has it as its
        ``service``."""
        self._service = service
        self._is_requested = is_requested
        self.requests: Program | None = None
        """The program that repeats its request, and prints a line for each."""
        self._databases: dict[PrintedKeys, Database] = {}
        self._acknowledged = self._keys_from("acknowledged", acknowledged)
        self._handled = self._acknowledged if handled is None else self._keys_from("handled", handled)
        self.is_consumer = handled is not None
        """Whether it was started with a pattern or a query for the keys that it has handled."""
        self.is_producer = acknowledged is not None or is_requested
        request = command if isinstance(command, StartProgram) else StartProgram(name, **command)
        request.may_consume = request.step is None and (self.is_consumer or not self.is_producer)
        if self.is_consumer and (pattern := self._handled.pattern):
            request.handled = (pattern.pattern, pattern.flags)
        answer = ask(folder, request)
        self.name = name
        self.host = request.host
        self.output_file = Path(answer.output)
        self.times = self._acknowledged.first_ns
        """When each acknowledged key was read, in nanoseconds of the machine's monotonic clock."""
        self.acknowledged_ns = self._acknowledged.lines_ns
        """When each line with keys was read. This includes keys that come again, as they may after a restart."""
        self.handled_ns = self._handled.lines_ns
        """The same for the keys of `handled`."""
        self.acknowledged_lines = self._acknowledged.lines
        """The keys in each line of `acknowledged_ns`."""
        self.handled_times = self._handled.first_ns
        """Like `times`, for the keys of `handled`."""
        self.last_key_seen_ns: int | None = None
        """When the test first found the last key so far in `acknowledged`; None if it has not looked since."""
        self.secrets: Collection[str] = ()  # hidden where an error quotes the output
        self.may_return = request.supervision != Supervision.NONE
        """Whether it may get a new process without a call of the test."""
        self._folder = folder
        self._lines_to_last_key = 0  # how many lines there are up to the last one with an acknowledged key
        self._lines: list[str] = []
        self._lines_ns: list[int] = []  # when each was read
        self._lines_searched = 0  # how many lines `wait_for` has searched
        self._changed = threading.Condition()
        self._bytes_read = 0  # of the output file, to which a restarted program appends
        self._observations: list[Observation] = []
        self._follow(answer.pid)

    def _keys_from(self, option: str, source: str | Database | None) -> PrintedKeys:
        """Return the empty record of the keys that a pattern or a database will report."""
        if not isinstance(source, Database):
            return PrintedKeys(option, source)
        keys = PrintedKeys(option, None)
        keys.database = source.program
        source.add = partial(self._add_row, keys)
        self._databases[keys] = source
        return keys

    def _follow(self, pid: int) -> None:
        """Begin to read the output of this process."""
        with self._changed:
            self.pid = pid
            self.killed = False
            """Whether a fault has killed the program, and has not started it again."""
            self._process_ended = False  # whether the process has ended
            self._output_complete = False  # whether all of its output has been read
            self._end_observed = False  # whether the test has asked how it ended
        self._note_start()
        self._reader = threading.Thread(target=self._read, name=f"output of {self.name}", daemon=True)
        self._reader.start()

    @property
    def acknowledged(self) -> Acknowledged:
        """The keys that the program has acknowledged so far, in their order, each once. Raises PlanError if the program
        was started without a pattern or a query for them, and UnprovenError if its query has stopped working."""
        if database := self._databases.get(self._acknowledged):
            if database.has_answered:
                database.confirm()
            else:  # the program may not have created its table yet
                database.ask()
        with self._changed:
            self.last_key_seen_ns = self.last_key_seen_ns or time.monotonic_ns()
            return self._keys(self._acknowledged)

    @property
    def handled(self) -> Acknowledged:
        """The same for the keys that it has handled as a consumer. Without a pattern of their own, they are those of
        `acknowledged`."""
        return self._keys(self._handled)

    @property
    def has_handled_rows(self) -> bool:
        """Whether the keys of `handled` are rows of a database."""
        return bool(self._handled.database)

    @property
    def has_handled_since_start(self) -> bool:
        """Whether its newest process has printed a key of `handled`."""
        with self._changed:
            return self._handled.has_keys_of_newest_process()

    @property
    def has_unawaited_keys(self) -> bool:
        """Whether it has acknowledged keys after the last line that the test has waited for."""
        with self._changed:
            return self._lines_to_last_key > self._lines_searched

    @property
    def output(self) -> str:
        """Everything that the program has printed so far."""
        with self._changed:
            return "\n".join(self._lines)

    @property
    def running(self) -> bool:
        """Whether the program is still running."""
        return self._state().running

    @property
    def exits(self) -> int:
        """How many of its processes have ended by themselves."""
        return sum(end.is_own for end in ask(self._folder, GetProgram(self.name)).ends)

    @property
    def ended(self) -> bool:
        """Whether the program has ended and all of its output has been read."""
        with self._changed:
            return self._output_complete

    @property
    def unnoticed(self) -> str:
        """A text that says how the program failed. It is empty if the program did not fail, if a fault killed it, or if
        the test has already asked how it ended."""
        with self._changed:
            return self._unnoticed_failure_text()

    def wait_for(
        self, text: str | re.Pattern[str], timeout_s: float = WAIT_S, *, new: bool = False, timeout: float | None = None
    ) -> str:
        """Return the next line that has this text or matches this pattern, beginning after the line that the last call
        returned.

        With ``new``, only lines that are printed from now on count. Raises ProgramError if the program ends without
        such a line, or if none is printed in time. ``timeout`` is another name of ``timeout_s``.
        """
        timeout_s = timeout_s if timeout is None else timeout
        deadline = time.monotonic() + timeout_s
        with self._changed:
            if new:
                self._lines_searched = len(self._lines)
            while True:
                while self._lines_searched < len(self._lines):
                    line = self._lines[self._lines_searched]
                    self._lines_searched += 1
                    if text.search(line) if isinstance(text, re.Pattern) else text in line:
                        return line
                if self._output_complete:
                    raise ProgramError(
                        f"{self.name} ended ({self._exit_text()}) before it printed {_pattern_text(text)}"
                        f"{self._last_lines_text()}"
                    )
                if not self._changed.wait(deadline - time.monotonic()) and time.monotonic() >= deadline:
                    raise ProgramError(
                        f"{self.name} did not print {_pattern_text(text)} within {timeout_s:g} s"
                        f"{self._last_lines_text()}"
                    )

    def wait(self, timeout_s: float = WAIT_S, *, timeout: float | None = None) -> int:
        """Wait until the program has ended. Returns its exit code, or the negative number of the signal that ended it.
        Raises ProgramError if it does not end in time. ``timeout`` is another name of ``timeout_s``."""
        timeout_s = timeout_s if timeout is None else timeout
        self._reader.join(timeout_s)
        if self._reader.is_alive():
            raise ProgramError(f"{self.name} has not ended within {timeout_s:g} s{self._last_lines_text()}")
        state = self._state()
        self._end_observed = True
        return _exit_code(state)

    def stop(self, grace_s: float = GRACE_S) -> int:
        """Ask the program to end (SIGTERM), and kill it after the grace period. Returns the same as `wait`."""
        self.end_requests()
        self._note_stop()
        ask(self._folder, EndProgram(self.name, grace_s))
        return self.wait()

    def kill(self) -> int:
        """Kill the program and all of its child processes (SIGKILL). Returns the same as `wait`."""
        self.end_requests()
        self._note_stop()
        ask(self._folder, EndProgram(self.name))
        return self.wait()

    def end_requests(self) -> None:
        """Make no further request. Those that have no answer yet acknowledge nothing."""
        if self.requests is not None and not self.requests.ended:
            self.requests.kill()

    def last_request_text(self) -> str:
        """Return what has become of its requests, for a program that has no acknowledged key."""
        lines = self.requests.output.splitlines() if self.requests else []
        return masked_text(lines[-1], self.secrets) if lines else "no request has ended"

    def failure_at_start(self) -> str:
        """Return a sentence with the last lines if one of its processes has failed by itself; otherwise nothing."""
        ends = ask(self._folder, GetProgram(self.name)).ends
        if (end := next((end for end in reversed(ends) if end.is_own and _exit_code(end)), None)) is None:
            return ""
        ending = f"with code {end.code}" if end.signal is None else f"by {end.signal}"
        with self._changed:
            return f"{self.name} exited {ending} at its start{self._last_lines_text()}"

    def order_writes(self, order: WriteOrder, wait_s: float = 0.0) -> ProgramWrites:
        """Watch, hold or release a consumer's writes; see `OrderWrites`."""
        return ask(self._folder, OrderWrites(self.name, order, wait_s))

    def set_paused(self, *, is_paused: bool) -> bool:
        """Freeze the program or let it go on, and return whether that has changed its state."""
        return ask(self._folder, PauseProgram(self.name, is_paused)).is_changed

    def refresh_handled(self) -> None:
        """Bring the handled keys up to date if they come from a database, unless the program keeps that locked."""
        if database := self._databases.get(self._handled):
            database.ask_briefly()

    def handled_texts(self, count: int) -> list[str]:
        """Return texts by which a copy of its last ``count`` lines with handled keys can be found: what the pattern has
        matched, or the whole line if that is only the key."""
        if not self.is_consumer or (pattern := self._handled.pattern) is None:
            return []
        with self._changed:
            matches = list(islice(filter(None, map(pattern.search, reversed(self._lines))), count))
        return [f"\n{one.string}\n" if one[0].strip() == one[min(1, pattern.groups)] else one[0] for one in matches]

    def forget(self) -> None:
        """Read the rest of the output, after the cluster has ended the program."""
        self._reader.join(END_S)
        if self.requests is not None:
            self.requests.forget()

    def note_kill(self) -> None:
        """Read the last output of a process that a fault has killed. Whatever its exit code is, it has not failed."""
        self.wait()
        self.killed = True

    def note_healing(self) -> None:
        """Follow the program's new process, if the healing of a fault has started one."""
        if self.killed:
            pid = ask(self._folder, GetProgram(self.name)).pid
            if pid is not None and pid != self.pid:
                self._follow(pid)

    def observations(self) -> list[Observation]:
        """Return each start and exit of its processes, and each line with keys. The exits are left out if the cluster
        is gone."""
        ends: list[ProcessEnd] = []
        with contextlib.suppress(LabError):
            ends = ask(self._folder, GetProgram(self.name)).ends
        exits = [Exit(t_ns=end.t_ns, program=self.name, code=_exit_code(end), is_own=end.is_own) for end in ends]
        with self._changed:
            return [*self._observations, *exits]

    def pattern_doubts(self) -> list[str]:
        """Return a sentence for each pattern of keys that also matches lines which may say the opposite."""
        with self._changed:
            return [
                f"{keys.option}='{keys.pattern.pattern}' also matches {masked_text(line, self.secrets)!r} of "
                f"{self.name}: exclude such lines, as with ^ or \\b, or match all their words if they count"
                for keys in dict.fromkeys((self._acknowledged, self._handled))
                if keys.pattern is not None and (line := keys.ambiguous_line(self._lines))
            ]

    def line_times_ns(self, pattern: str) -> list[int]:
        """Return when each line was read that matches this pattern, by the same clock as `times`."""
        with self._changed:
            return [t_ns for line, t_ns in zip(self._lines, self._lines_ns, strict=True) if re.search(pattern, line)]

    # --- internal

    def _note_start(self) -> None:
        now_ns = time.monotonic_ns()
        with self._changed:
            self._acknowledged.begin_process()
            self._handled.begin_process()
            start = Start(
                t_ns=now_ns,
                program=self.name,
                acknowledges=self.is_producer,
                handles=self.is_consumer,
                database=self._handled.database if self.is_consumer else "",
            )
            self._observations.append(start)

    def _note_stop(self) -> None:
        if self.killed or not self.ended:
            with self._changed:
                self._observations.append(Stop(t_ns=time.monotonic_ns(), program=self.name))

    def _keys(self, printed: PrintedKeys) -> Acknowledged:
        database = self._databases.get(printed)
        if printed.pattern is not None:
            no_keys = f"{printed.option}={printed.pattern.pattern!r} finds nothing in the {len(self._lines)} lines"
            no_keys += f" of {self.name}"
        elif database is not None:
            no_keys = database.problem or f"the query of {self.name}'s database returns no key"
        elif self._is_requested:
            no_keys = "" if printed.counts else f"no request to {self.name} has succeeded: {self.last_request_text()}"
        else:
            raise PlanError(
                f"{self.name} was started without acknowledged=PATTERN, which finds the keys of stored messages"
            )
        with self._changed:
            return Acknowledged(
                printed.counts,
                printed.other_words,
                no_keys_text="" if printed.counts else f"{no_keys}{self._last_lines_text()}",
                failure_text=self._unnoticed_failure_text(),
                program=self.name,
                database=printed.database,
            )

    def _read(self) -> None:
        """Read the output, and ask the databases, until the program's last process has ended."""
        with contextlib.ExitStack() as polling:
            for database in self._databases.values():
                polling.enter_context(database.polled())
            self._read_process()
            while self.may_return and (pid := self._next_pid()) is not None:
                self.pid = pid
                self._process_ended = False
                self._note_start()
                self._read_process()
        with self._changed:
            self._output_complete = True
            self._changed.notify_all()

    def _next_pid(self) -> int | None:
        """Wait for the process that follows the one that has ended; return None if there will be none."""
        with contextlib.suppress(LabError):  # the cluster was stopped, and the program with it
            while (state := ask(self._folder, GetProgram(self.name))).pid in (self.pid, None):
                if not (state.running or state.returns):
                    return None
                time.sleep(RESTART_POLL_S)
            return state.pid
        return None

    def _read_process(self) -> None:
        try:
            process: int | None = open_pidfd(self.pid)
        except ProcessLookupError:
            process = None
        unfinished = b""
        with self.output_file.open("rb") as output:
            output.seek(self._bytes_read)
            while True:
                has_ended = process is None or bool(select.select([process], [], [], POLL_S)[0])
                if has_ended and self._is_still_ending():
                    has_ended = False
                    time.sleep(POLL_S)
                *lines, unfinished = (unfinished + output.read()).split(
                    b"\n"
                )  # after the end of the process its last output is in the file
                if lines:
                    self._add_lines([decode_line(line) for line in lines])
                if has_ended:
                    break
            self._bytes_read = output.tell()
        self._process_ended = True
        if unfinished:
            self._add_lines([decode_line(unfinished)], cut=not self._exited_with_0())
        if process is not None:
            os.close(process)

    def _is_still_ending(self) -> bool:
        """Return whether the cluster has not yet seen the end of a process, or waits for its children after a SIGTERM.
        Otherwise it has copied the last output."""
        with contextlib.suppress(LabError):  # the cluster was stopped, and the program with it
            state = ask(self._folder, GetProgram(self.name))
            return state.running and state.pid in (None, self.pid)
        return False

    def _add_lines(self, lines: Sequence[str], *, cut: bool = False) -> None:
        now_ns = time.monotonic_ns()
        answered: list[str] = []
        with self._changed:
            for line in lines:
                self._lines.append(line)
                self._lines_ns.append(now_ns)
                if acknowledged := self._acknowledged.add(line, now_ns, cut=cut):
                    self._lines_to_last_key = len(self._lines)
                    self.last_key_seen_ns = None
                    if self._service is not None:
                        answered += acknowledged
                handled = self._handled.add(line, now_ns, cut=cut) if self.is_consumer else ()
                if acknowledged or handled:
                    keys = Keys(t_ns=now_ns, program=self.name, acknowledged=acknowledged, handled=handled)
                    self._observations.append(keys)
            self._changed.notify_all()
        for key in answered:  # without the lock, since the service reads this output under its own
            assert self._service is not None
            self._service._add_row(self._service._acknowledged, key, now_ns)

    def _add_row(self, keys: PrintedKeys, key: str, t_ns: int) -> None:
        """Take a new key of a database or a request as if the program had printed it at ``t_ns``."""
        with self._changed:
            t_ns = max(t_ns, self._observations[0].t_ns)  # its first start
            keys.add_keys((key,), t_ns)
            if keys is self._acknowledged:
                self._lines_to_last_key = len(self._lines) + 1
                self.last_key_seen_ns = None
                self._observations.append(Keys(t_ns=t_ns, program=self.name, acknowledged=(key,)))
            else:
                self._observations.append(Keys(t_ns=t_ns, program=self.name, handled=(key,)))

    def _exited_with_0(self) -> bool:
        """Whether the program ended with exit code 0, and so has written everything, buffered output included."""
        try:
            return self._state().code == 0
        except LabError:  # the cluster was stopped, and the program with it
            return False

    def _state(self) -> ProgramState:
        """Return the program's state as the cluster reports it. The cluster notices an end a moment later than this
        process does, so the state is asked for again until it has."""
        deadline = time.monotonic() + END_S
        while True:
            state = ask(self._folder, GetProgram(self.name))
            is_over = not state.running or state.pid not in (None, self.pid)
            if is_over or not self._process_ended or time.monotonic() >= deadline:
                return state
            time.sleep(POLL_S)

    def _exit_text(self) -> str:
        state = self._state()
        return f"exit code {state.code}" if state.signal is None else f"by {state.signal}"

    def _unnoticed_failure_text(self) -> str:
        """The text of `unnoticed`. The caller holds the lock."""
        if not self._output_complete or self._end_observed:
            return ""
        try:
            state = self._state()
        except LabError:  # the cluster was stopped, and the program with it
            return ""
        if state.code == 0 or state.signal in (signal.SIGKILL.name, signal.SIGTERM.name):
            return ""
        return (
            f"{self.name} ended by itself ({self._exit_text()}): if that is expected, call its wait() first"
            f"{self._last_lines_text()}"
        )

    def _last_lines_text(self) -> str:
        """Return the last lines of output, for an error message. The caller holds the lock."""
        if not self._lines:
            return "; it has printed nothing (if it buffers its output, start it with stdbuf -oL PROGRAM)"
        last_lines = "\n  ".join(masked_text(line, self.secrets) for line in self._lines[-LINES_SHOWN:])
        return f"; its last lines:\n  {last_lines}"


def _exit_code(end: ProcessEnd | ProgramState) -> int:
    """Return the exit code of a process, or the negative number of the signal that ended it."""
    if end.signal is not None:
        return -signal.Signals[end.signal]
    assert end.code is not None
    return end.code


def _pattern_text(text: str | re.Pattern[str]) -> str:
    return repr(text.pattern if isinstance(text, re.Pattern) else text)
