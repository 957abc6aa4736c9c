"""What `run` and `assess` do before they need rights: they download what is missing, as the user."""

import contextlib
import functools
import os
from collections.abc import Callable, Iterator
from typing import Any

import click

Command = Callable[..., None]


def fetching_with(fetch: Command) -> Callable[[Command], Command]:
    """Return a decorator that gives a command the option --offline, and has `fetch` called with the command's
    arguments first. --sudo calls that before sudo, so that no download runs as root."""

    def fetch_first(*, offline: bool, **arguments: Any) -> None:
        from lab.systems.fetching import is_offline

        if not (offline or arguments["dry_run"] or is_offline()):
            with _downloads_allowed():
                fetch(**arguments)

    def decorated(command: Command) -> Command:
        @click.option("--offline", is_flag=True, help="Download nothing; a missing server is an error.")
        @functools.wraps(command)
        def carry_out(*, offline: bool = False, **arguments: Any) -> None:
            fetch_first(offline=offline, **arguments)
            command(**arguments)

        vars(carry_out)["fetch_first"] = fetch_first
        return carry_out

    return decorated


@contextlib.contextmanager
def _downloads_allowed() -> Iterator[None]:
    """Allow downloads within the block, with progress. None is tried afterwards, when the command has started again in
    a user namespace or through sudo."""
    from lab.batch.termination import sigterm_as_interrupt
    from lab.show import show_for
    from lab.systems.fetching import OFFLINE, fetching

    with contextlib.closing(show_for()) as show, sigterm_as_interrupt(), fetching(show):
        yield
    os.environ[OFFLINE] = "1"
