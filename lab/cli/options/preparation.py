"""Downloads what a command needs, as the user, before it starts again in a user namespace or through sudo.

It also gives such commands the option --offline.
"""

import contextlib
import functools
import os
from collections.abc import Callable, Iterator
from typing import Any, Final

import click

from lab.interrupts import sigterm_as_interrupt
lazy from lab.show import progress_display
lazy from lab.systems.fetching import OFFLINE, fetching

PREPARED: Final = "BROKERLAB_PREPARED"


def prepared_by(prepare: Command) -> Callable[[Command], Command]:
    """Return a decorator that gives a command the option --offline, and first calls `prepare` with that option and the
    command's arguments. --sudo uses the attribute `prepared`, so that no download runs as root."""

    @contextlib.contextmanager
    def prepared(**arguments: Any) -> Iterator[None]:
        if not (arguments.get("dry_run") or PREPARED in os.environ):
            prepare(**arguments)
        os.environ[PREPARED] = "1"
        try:
            yield
        finally:
            del os.environ[PREPARED]

    def preparing(arguments: dict[str, Any]) -> contextlib.AbstractContextManager[None]:
        return prepared(offline=arguments.pop("offline", False), **arguments)

    return _with_offline_option("Download nothing; a missing server is an error.", preparing, prepared)


def fetched_before_sudo(fetch_all: Command) -> Callable[[Command], Command]:
    """Return a decorator for a command that downloads while it runs; it adds the option --offline. With --sudo,
    `fetch_all` is first called with the command's arguments, and root downloads nothing."""

    @contextlib.contextmanager
    def prepared(*, offline: bool = False, **arguments: Any) -> Iterator[None]:
        if not offline:
            with downloads_allowed():
                fetch_all(**arguments)
        with _downloads_forbidden():
            yield

    def forbidding(arguments: dict[str, Any]) -> contextlib.AbstractContextManager[None]:
        return _downloads_forbidden() if arguments.pop("offline", False) else contextlib.nullcontext()

    return _with_offline_option("Download nothing.", forbidding, prepared)


def _with_offline_option(text: str, surrounding: Surrounding, prepared: object) -> Callable[[Command], Command]:
    def decorated(command: Command) -> Command:
        command = click.option("--offline", is_flag=True, help=text)(surrounded_by(surrounding)(command))
        vars(command)["prepared"] = prepared
        return command

    return decorated


@contextlib.contextmanager
def _downloads_forbidden() -> Iterator[None]:
    """Forbid downloads within the block, also to the processes that it starts."""
    before = os.environ.get(OFFLINE, "")
    os.environ[OFFLINE] = "1"
    try:
        yield
    finally:
        os.environ[OFFLINE] = before


@contextlib.contextmanager
def downloads_allowed() -> Iterator[None]:
    """Allow downloads within the block, and show their progress."""
    with contextlib.closing(progress_display()) as show, sigterm_as_interrupt(), fetching(show):
        yield


# --- Runs a command inside of contexts, such as one that first downloads its server, or adds advice to an error.


Command = Callable[..., None]
Surrounding = Callable[[dict[str, Any]], contextlib.AbstractContextManager[object]]
"""Makes a context from a command's arguments. It may remove an argument that is meant for it alone."""


class _Surrounded:
    def __init__(self, command: Command) -> None:
        functools.update_wrapper(self, command)
        self._command = command
        self.surroundings: list[Surrounding] = []

    def __call__(self, **arguments: Any) -> None:
        with contextlib.ExitStack() as stack:
            for surrounding in self.surroundings:
                stack.enter_context(surrounding(arguments))
            self._command(**arguments)


def surrounded_by(surrounding: Surrounding) -> Callable[[Command], Command]:
    """Return a decorator that puts a further context around a command, outside of those that it has."""

    def decorated(command: Command) -> Command:
        surrounded = command if isinstance(command, _Surrounded) else _Surrounded(command)
        if surrounding not in surrounded.surroundings:
            surrounded.surroundings.insert(0, surrounding)
        return surrounded

    return decorated
