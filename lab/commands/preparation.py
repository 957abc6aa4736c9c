"""What `run` and `assess` do once and as the user, before they start again in a user namespace or through sudo."""

import contextlib
import functools
import os
from collections.abc import Callable, Iterator
from typing import Any, Final

import click

PREPARED: Final = "BROKERLAB_PREPARED"

Command = Callable[..., None]


def prepared_by(prepare: Command) -> Callable[[Command], Command]:
    """Return a decorator that gives a command the option --offline, and first calls `prepare` with that option and the
    command's arguments. --sudo uses the attribute `prepared`, so that no download runs as root."""

    @contextlib.contextmanager
    def prepared(**arguments: Any) -> Iterator[None]:
        if not (arguments["dry_run"] or PREPARED in os.environ):
            prepare(**arguments)
        os.environ[PREPARED] = "1"
        try:
            yield
        finally:
            del os.environ[PREPARED]

    def decorated(command: Command) -> Command:
        @click.option("--offline", is_flag=True, help="Download nothing; a missing server is an error.")
        @functools.wraps(command)
        def carry_out(*, offline: bool = False, **arguments: Any) -> None:
            with prepared(offline=offline, **arguments):
                command(**arguments)

        vars(carry_out)["prepared"] = prepared
        return carry_out

    return decorated


@contextlib.contextmanager
def downloads_allowed() -> Iterator[None]:
    """Allow downloads within the block, and show their progress."""
    from lab.batch.termination import sigterm_as_interrupt
    from lab.show import show_for
    from lab.systems.fetching import fetching

    with contextlib.closing(show_for()) as show, sigterm_as_interrupt(), fetching(show):
        yield
