"""The request and response types that start, stop and read back the generated load on a background cluster."""

from msgspec import Struct

from lab.apps.control.request import Done, Request


class LoadStarted(Struct):
    """The lines that the start of the load has for the user."""

    lines: list[str]


class StartLoad(Request[LoadStarted], tag="load"):
    """Start or resume the load, and answer when enough sends for a first fault are acknowledged."""

    concerns_load = True
    takes_long = True
    rate: int | None = None  # replaces that of the plan
    idle: bool = False  # send nothing, and answer at once
    command: str = ""  # what the user has typed


class StopLoad(Request[Done], tag="stop-load"):
    """Let the producers be idle, after they have made the sends that a verdict needs."""

    concerns_load = True
    takes_long = True


class Recovery(Struct):
    """Whether the cluster has recovered within the time that its system may need."""

    has_recovered: bool


class AwaitRecovery(Request[Recovery], tag="recovery"):
    """Answer when all clients are served and all replicas have caught up."""

    concerns_load = True
    takes_long = True


class SendCount(Struct):
    """How many sends of the load were acknowledged so far."""

    acknowledged: int


class CountSends(Request[SendCount], tag="sends"):
    """Count the sends of the load."""

    concerns_load = True


class DrainProgress(Struct):
    """What the drain has done since the last request."""

    lines: list[str]
    progress: str  # the status line
    is_over: bool
    sizes: dict[str, int]  # the bytes that were written to each journal


class Drain(Request[DrainProgress], tag="drain"):
    """Begin the drain unless it has begun. The caller repeats this request until the drain is over."""

    concerns_load = True
    takes_long = True
    unplanned: tuple[str, ...] = ()  # a clause for each thing in the run that no plan can repeat
