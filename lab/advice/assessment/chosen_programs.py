"""Parses the options of `lab assess` that name the user's own producer and consumer programs."""

from collections.abc import Iterable

from lab.apps.background.trial import Application, refuse_mistakes
from lab.apps.programs.addresses import parse_addresses
from lab.apps.programs.program_command import words_of
from lab.errors import PlanError


def parse_application(
    producer: str | None,
    consumers: str | Iterable[str],
    *,
    acknowledged: str | None,
    handled: str | None,
    topic: str | None,
    key: str | None,
    restart: bool,
    resume_s: float | None,
    request: str | None = None,
    reach: int | Iterable[int] = (),
    aliases: str | Iterable[str] = (),
) -> Application | None:
    """Return the user's producer and consumer programs from the options that describe them; None if there are none.

    Commands are split as a shell would, and no shell runs them. Raises PlanError if a needed option is missing.
    """
    commands = [consumers] if isinstance(consumers, str) else list(consumers)
    if producer is None:
        if commands or acknowledged or handled or key or restart or resume_s or request or reach or aliases:
            raise PlanError("--producer COMMAND is needed: the other options of programs describe it and its consumers")
        return None
    if not acknowledged and request is None:
        raise PlanError(
            "--acknowledged PATTERN is needed: it finds the keys of the messages that the producer has sent. "
            "For a service, give --request COMMAND"
        )
    if not topic:
        raise PlanError("--topic NAME is needed: it is the topic, stream or queue of your programs")
    if commands and not handled:
        raise PlanError("--handled PATTERN is needed: it finds the keys that a consumer has handled")
    consumer_commands = [words_of(command, "--consumer") for command in commands]
    application = Application(
        command=words_of(producer, "--producer"),
        acknowledged=acknowledged,
        topic=topic,
        key=key,
        consumers=consumer_commands,
        handled=handled,
        resume_s=resume_s,
        restarts=restart,
        request=None if request is None else words_of(request, "--request"),
        addresses=parse_addresses(reach, aliases),
    )
    refuse_mistakes(application)
    return application
