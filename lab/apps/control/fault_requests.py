"""The request and response types for injecting and healing faults in a background cluster, and recording commands."""

from msgspec import Struct

from lab.apps.control.request import Done, Request
lazy from nemesis.effects import Effect
lazy from nemesis.vocabulary import effects_of


class FaultEvent(Struct, kw_only=True):
    """An injection or a healing."""

    id: str = ""
    done: str = ""  # what the lab did
    targets: list[str] = []
    lasts: bool = False  # whether the fault is permanent
    t_ns: int = 0  # of the machine's monotonic clock


class Injection(FaultEvent, kw_only=True):
    """The result of an injection. For a fault that still waits for its moment, only ``id`` and ``said`` are set."""

    said: str  # a line for the user
    proven: bool = True
    spec: str = ""
    hit: str = "BROKERS"  # the name of a `checkers.results.risk.Hit`
    misses_replicas: bool = False  # whether it has hit only brokers without a replica of the topic
    is_open: bool = True  # False if an armed fault was healed before its result was asked for
    killed: list[str] = []  # the names of programs


class Healing(Struct):
    """The result of healing one fault or all."""

    said: str  # the lines for the user
    proven: bool = True
    no_effect: str = ""  # why a fault has tested nothing
    healed: list[FaultEvent] = []


class Inject(Request[Injection], tag="inject"):
    """Inject a fault in the notation of `lab faults`, and answer when it is proven or has failed."""

    fault: str

    @property
    def takes_long(self) -> bool:
        """Whether the injection waits: for a trigger (`when=`), for restarted nodes, or for a change of consumers."""
        return ",when=" in self.fault or effects_of(self.fault).has(Effect.RESTARTS_PROCESS, Effect.CHANGES_CONSUMERS)


class InjectIntoPrograms(Request[Injection], tag="inject-programs"):
    """Kill or pause the processes of users' programs."""

    fault: str
    names: list[str]


class Arm(Request[Injection], tag="arm"):
    """Begin a fault with a moment, and answer as soon as it waits for that moment."""

    fault: str


class AwaitArmed(Request[Injection], tag="armed"):
    """Answer when an armed fault has struck or failed."""

    takes_long = True
    id: str


class Disarm(Request[Done], tag="disarm"):
    """Give up the faults that still wait for their moments."""

    takes_long = True


class Heal(Request[Healing], tag="heal"):
    """Heal one fault, or without an id all of them."""

    id: str | None = None


class BegunStep(Struct):
    """A step of the run that has not ended yet."""

    id: str


class BeginExec(Request[BegunStep], tag="exec"):
    """Record that `lab exec` is about to run a command."""

    host: str
    argv: list[str]


class EndExec(Request[Done], tag="exec-end"):
    """Record how the command of `lab exec` has ended."""

    id: str
    code: int  # the exit code, or the negative number of a signal
    has_read_input: bool = False


class Tools(Struct):
    """The folder with the vendor's tools, for the beginning of PATH."""

    folder: str


class FindTools(Request[Tools], tag="tools"):
    """Find the vendor's tools of the release under test."""
