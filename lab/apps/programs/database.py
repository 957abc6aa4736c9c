"""Gets the ids of an application's messages by querying its own database, instead of matching its output."""

import contextlib
import os
import subprocess
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final
from uuid import UUID

from checkers.programs.keys import keys_text, possible_keys, printing_times_by_key
from checkers.text.passwords import command_secrets, masked_text
from lab.apps.programs.program_command import command_of, words_of
from lab.apps.programs.program_output import decode_line
from lab.apps.programs.program_variables import secrets_of
from lab.errors import UnprovenError

Query = Callable[[], Iterable[Any]]
"""Returns the key of every message so far, each alone or as a row with one column."""
KeySource = str | Query
"""Where a program reports keys: a pattern for its output, or a query of its database."""

POLL_S: Final = 0.1
ANSWER_S: Final = 20.0
LOCKED_S: Final = 0.5
RETRY_S: Final = 3.0
"""When an answer is needed, a failing query is repeated for so long, since the application may hold a lock."""
AHEAD_NS: Final = 1_000_000_000
"""A consumer may handle a message so long before its producer reports the acknowledgement."""
BEGIN_EMPTY: Final = "use new keys, begin with an empty table, or select only the keys of this test"


@dataclass(frozen=True, slots=True)
class CommandQuery:
    """A `Query` by a command that prints one key on each line. Its errors are shown without the ``secrets``."""

    argv: Sequence[str]
    env: Mapping[str, str] = field(repr=False)
    secrets: Collection[str] = field(default=(), repr=False)

    def __call__(self) -> list[str]:
        """Run the command, and return its lines. Raises UnprovenError unless it ends in time and with 0."""
        try:
            done = subprocess.run(
                self.argv, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, timeout=ANSWER_S, check=False
            )
        except subprocess.TimeoutExpired:  # its text has the arguments, and so perhaps a password
            raise UnprovenError(f"no answer within {ANSWER_S:g} s") from None
        if done.returncode:
            error = " ".join(masked_text(decode_line(done.stderr), self.secrets).split())
            raise UnprovenError(f"exit code {done.returncode}: {error[-300:] or 'no error message'}")
        return [key for line in done.stdout.splitlines() if (key := decode_line(line).strip())]


def command_query(command: str, option: str, variables: Mapping[str, str]) -> CommandQuery:
    """Return the query that is the value of an option, with the ``variables`` of --env. Raises PlanError if there is no
    such program."""
    env = {**os.environ, **variables}
    program, *arguments = words_of(command, option)
    argv = command_of(program, arguments, Path.cwd(), env.get("PATH"))
    return CommandQuery(argv, env, secrets_of(variables) | command_secrets(argv))


class Database:
    """The answers of one query. Each answer must have all keys of the earlier ones.

    ``program`` is the name of the first program that was given this query. ``add`` takes each new row's key and the
    earliest time at which it can have been written, so that a late answer is never taken for recent work.
    """

    def __init__(self, query: Query, program: str, old: Collection[str] = ()) -> None:
        """``old`` are the rows from before the test, which do not count."""
        self.query = query
        self.old = Counter(old)
        self.program = program
        self.add: Callable[[str, int], None] = lambda key, t_ns: None
        self.keys = Counter[str]()
        self.has_answered = False
        self.problem = ""  # why the last answer proves nothing
        self._asked_ns = time.monotonic_ns()  # when the query with the last answer began
        self._first_answer: dict[str, int] = {}  # its keys, each with the time of that answer
        self._lock = threading.Lock()

    def ask(self) -> None:
        """Run the query once, and pass on the new keys. A failure only sets `problem`."""
        with self._lock:
            began_ns = time.monotonic_ns()
            try:
                answer = keys_of(self.query) - self.old
            except UnprovenError as error:
                self.problem = f"the query of {self.program}'s database failed: {error}"
                return
            for key in (answer - self.keys).elements():
                self.add(key, self._asked_ns)
            gone = list(self.keys - answer)
            self.keys |= answer
            self._asked_ns = began_ns
            if not self.has_answered:
                self._first_answer = dict.fromkeys(answer, time.monotonic_ns())
            self.has_answered = True
            self.problem = ""
            if gone:
                self.problem = (
                    f"keys have disappeared from {self.program}'s database ({keys_text(gone)}): the application has "
                    "lost them, or the query does not return all keys so far and nothing else, as psql does with -At"
                )

    def ask_briefly(self) -> None:
        """Do the same, but return after `LOCKED_S`, since a held program may keep its database locked."""
        asking = threading.Thread(target=self.ask, name=f"database of {self.program}", daemon=True)
        asking.start()
        asking.join(LOCKED_S)

    def confirm(self) -> None:
        """Bring the keys up to date. Raises UnprovenError if the query keeps failing, or keys have disappeared."""
        deadline = time.monotonic() + RETRY_S
        self.ask()
        while problem := self.problem:
            if time.monotonic() >= deadline:
                raise UnprovenError(problem)
            time.sleep(POLL_S)
            self.ask()

    def reused(self, keys: Iterable[str]) -> list[str]:
        """Return those of the keys that old rows have, too. Such a row would hide the loss of a message."""
        return [key for key in keys if key in self.old]

    def refuse_foreign_rows(self, acknowledged_ns: Mapping[str, int]) -> None:
        """Raise UnprovenError unless the rows can be the handled ones of these keys, which were acknowledged at these
        times. The first answer has old rows if the query failed before the program's start."""
        rows = list(self.keys)
        times_ns = printing_times_by_key(acknowledged_ns)
        old = [key for key, t_ns in self._first_answer.items() if times_ns.get(key, 0) > t_ns + AHEAD_NS]
        if old := [*self.reused(times_ns), *old]:
            raise UnprovenError(
                f"{self.program}'s database had keys before they were acknowledged ({keys_text(old)}): {BEGIN_EMPTY}"
            )
        if times_ns and rows and times_ns.keys().isdisjoint(possible_keys(rows)):
            raise UnprovenError(
                f"the query of {self.program}'s database returns {keys_text(rows[:3])}, and none of the acknowledged "
                f"keys, such as {keys_text(list(times_ns)[:3])}: let it return only the key of each message"
            )

    @contextlib.contextmanager
    def polled(self) -> Iterator[None]:
        """Repeat the query during the block, for at most half of the time, and once more after it."""
        is_over = threading.Event()

        def poll() -> None:
            pause_s = 0.0
            while not is_over.wait(pause_s):
                began = time.monotonic()
                self.ask()
                pause_s = max(POLL_S, time.monotonic() - began)

        threading.Thread(target=poll, name=f"database of {self.program}", daemon=True).start()
        try:
            yield
        finally:
            is_over.set()
        self.ask()


def keys_of(query: Query) -> Counter[str]:
    """Return how often each key is in the answer of a query. Raises UnprovenError if the query fails, hangs, or returns
    something else than keys."""
    answer: Future[Counter[str]] = Future()

    def run() -> None:
        try:
            rows = query()
            if rows is None or isinstance(rows, str | bytes):
                raise UnprovenError(f"it returned {type(rows).__name__}, and not a list of keys")
            answer.set_result(Counter(map(_key_of, rows)))
        except UnprovenError as error:
            answer.set_exception(error)
        except BaseException as error:  # the user's code may raise anything
            answer.set_exception(UnprovenError(masked_text(f"{type(error).__name__}: {error}")))

    threading.Thread(target=run, name="query", daemon=True).start()  # one that hangs must not keep the test from ending
    try:
        return answer.result(ANSWER_S + 1)
    except TimeoutError:
        raise UnprovenError(f"no answer within {ANSWER_S:g} s") from None


def _key_of(row: object) -> str:
    """Return the key in a row of an answer as a text. Raises UnprovenError if the row is no key."""
    columns = row if isinstance(row, Sequence) and not isinstance(row, str | bytes) else [row]
    if len(columns) != 1:
        raise UnprovenError(f"a row has {len(columns)} columns: select only the key")
    (key,) = columns
    if isinstance(key, bool) or not isinstance(key, str | bytes | int | UUID):
        raise UnprovenError(f"a row has {type(key).__name__} in place of a key: return strings or integers")
    return decode_line(key) if isinstance(key, bytes) else str(key)
