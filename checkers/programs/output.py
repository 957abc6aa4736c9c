"""Holds the message ids (keys) that a user's program has printed as acknowledged or handled, with their times."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol

from checkers.programs.observations import Exit, Keys, LastCrash, Observation, Start, Stop


class KeyLines:
    """The lines in which one pattern has found keys."""

    def __init__(self) -> None:
        self.database = ""  # that of `Start`, if each line is a row of a database
        self.counts: Counter[str] = Counter()
        self.first_ns: dict[str, int] = {}  # when each key was read first
        self.lines: list[Sequence[str]] = []  # the keys of each line
        self.lines_ns: list[int] = []  # when each line was read
        self.processes: Counter[str] = Counter()  # how many processes have printed each key
        self._keys_of_newest_process: dict[str, set[str]] = {}  # by program, the keys of its newest process

    def begin_process(self, program: str = "") -> None:
        """Take note that the following lines of a program come from a new process."""
        self._keys_of_newest_process[program] = set()

    def add_keys(self, keys: Sequence[str], t_ns: int, program: str = "") -> None:
        """Record the keys of one line of a program's output, which was read at ``t_ns``. No key may be in ``keys``
        twice."""
        process_keys = self._keys_of_newest_process.setdefault(program, set())
        for key in keys:
            self.first_ns.setdefault(key, t_ns)
            self.counts[key] = self.counts.get(key, 0) + 1
            if key not in process_keys:
                process_keys.add(key)
                self.processes[key] = self.processes.get(key, 0) + 1
        self.lines.append(keys)
        self.lines_ns.append(t_ns)

    def counts_in_first(self, lines: int) -> Counter[str]:
        """Return how often each key occurs in the first ``lines`` lines."""
        return Counter(key for keys in self.lines[:lines] for key in keys)

    def has_keys_of_newest_process(self) -> bool:
        """Return whether a key was printed since the last start."""
        return any(self._keys_of_newest_process.values())


class _Counted(Protocol):
    @property
    def counts(self) -> Mapping[str, int]: ...

    @property
    def database(self) -> str: ...


class Consumer(Protocol):
    """What a running program and a recorded one both tell of the keys that they have handled."""

    @property
    def name(self) -> str:
        """The program's name."""

    @property
    def handled(self) -> _Counted:
        """How often it has printed each text."""

    @property
    def handled_ns(self) -> Sequence[int]:
        """When it has printed each line with keys."""

    @property
    def has_handled_since_start(self) -> bool:
        """Whether its newest process has printed any."""


class RecordedProgram:
    """What a history says of one program, or of several as if they were one. ``observations`` are in the order of time,
    and may include those of other programs."""

    def __init__(self, names: Sequence[str], observations: Iterable[Observation]) -> None:
        self.name = ", ".join(names)
        self.acknowledged = KeyLines()
        self.acknowledges = False
        self.handles = False
        self.exits: list[Exit] = []
        self.was_stopped = False  # otherwise it has ended by itself, or still runs
        self._handled = KeyLines()
        self.printed_again: set[str] = set()  # after a `LastCrash`, the keys that an earlier process had printed
        self._earlier_keys: frozenset[str] = frozenset()
        self._has_last_crash = False
        self._starts: list[tuple[int, int]] = []  # of each process: its time, and the handled lines before it
        for seen in observations:
            if isinstance(seen, (Keys, Start, Stop, Exit, LastCrash)) and seen.program in names:
                self._apply(seen)

    @property
    def handled(self) -> KeyLines:
        """The keys that it has handled. Without a pattern for those, they are the acknowledged ones."""
        return self._handled if self.handles else self.acknowledged

    @property
    def handled_ns(self) -> Sequence[int]:
        """When it has printed each line with handled keys."""
        return self.handled.lines_ns

    @property
    def has_handled_since_start(self) -> bool:
        """Whether its newest process has printed a handled key."""
        return self.handled.has_keys_of_newest_process()

    @property
    def started_ns(self) -> int:
        """When its first process was started."""
        return min((start_ns for start_ns, _ in self._starts), default=0)

    def lines_of_process_at(self, t_ns: int) -> range:
        """Return the numbers of the lines with handled keys that were printed by the process which ran at ``t_ns``."""
        first = max((lines for start_ns, lines in self._starts if start_ns <= t_ns), default=0)
        end = min((lines for start_ns, lines in self._starts if start_ns > t_ns), default=len(self.handled.lines))
        return range(first, end)

    def _apply(self, seen: Start | Keys | Stop | Exit | LastCrash) -> None:
        """Update the program's record by one event: printed keys, a start, an exit, or a request to stop."""
        if isinstance(seen, Keys):
            self.printed_again.update(self._earlier_keys.intersection(seen.acknowledged))
            if seen.acknowledged:
                new = [key for key in seen.acknowledged if key not in self._earlier_keys]
                self.acknowledged.add_keys(new, seen.t_ns, seen.program)
            if seen.handled:
                self._handled.add_keys(seen.handled, seen.t_ns, seen.program)
        elif isinstance(seen, Start):
            self.acknowledges |= seen.acknowledges
            self.handles |= seen.handles
            self._handled.database = self._handled.database or seen.database
            self._starts.append((seen.t_ns, len(self.handled.lines)))
            self._earlier_keys = frozenset(self.acknowledged.counts if self._has_last_crash else ())
            self.acknowledged.begin_process(seen.program)
            self._handled.begin_process(seen.program)
        elif isinstance(seen, Exit):
            self.exits.append(seen)
        elif isinstance(seen, LastCrash):
            self._has_last_crash = True
        else:
            self.was_stopped = True
