"""The request and response types that start and observe a user's applications on a background cluster."""

from enum import StrEnum, auto
from typing import Any

from msgspec import Struct

from checkers.programs.observations import Membership
from lab.apps.control.request import Done, Request
from lab.apps.programs.addresses import Addresses
from lab.systems.interface.programs import ProgramGuide
from nemesis.injectors.custom_injectors import Removal
from nemesis.timing.write_orders import WriteOrder, WriteState


class RecordingStart(Struct):
    """The cluster at the beginning of a test."""

    start_ns: int  # of the machine's monotonic clock
    meta: dict[str, Any]  # the value of the history's first event
    guide: ProgramGuide


class BeginRecording(Request[RecordingStart], tag="record"):
    """Forget all recorded events, since a test takes over the cluster in the state of its start."""


class OfferAddresses(Request[Done], tag="addresses"):
    """Give the programs that start from now on these addresses, in place of earlier ones."""

    addresses: Addresses
    relay: str  # the socket of the relay to the reached ports


class Missed(Struct):
    """What programs have tried to reach, and the lab does not offer."""

    addresses: list[tuple[str, int]] = []
    names: list[str] = []
    obstacle: str = ""  # why the usual addresses do not work, if a program has tried one


class GetMissed(Request[Missed], tag="missed"):
    """Ask for the addresses that programs have tried in vain."""


class Supervision(StrEnum):
    """After which ends of its process a program gets a new one, without a call of the test."""

    NONE = auto()
    FAULTS = auto()  # the kills of a plan
    EXITS = auto()  # those, and its own exits


class CommandStep(Struct):
    """An operator's command, with the keys of a plan's step `command`."""

    run: tuple[str, ...]
    target: str
    exit_code: int | None
    may_remove: Removal


class StartedProgram(Struct):
    """A program's first process, and the path of the file with its output."""

    pid: int
    output: str


class StartProgram(Request[StartedProgram], tag="start"):
    """Run a program on a host."""

    name: str
    argv: list[str]
    host: str
    env: dict[str, str]  # its whole environment
    cwd: str
    supervision: Supervision = Supervision.NONE
    step: CommandStep | None = None  # set for an operator's command, which may also run on the host of a node
    handled: tuple[str, int] | None = None  # set for a consumer: the pattern of the keys in its output, and its flags
    may_consume: bool = False  # so the lab must be able to hold its writes


class ProcessEnd(Struct):
    """How one process of a program has ended."""

    t_ns: int
    code: int | None
    signal: str | None
    is_own: bool  # neither a fault nor the test has ended it


class ProgramState(Struct):
    """Whether a program is running, and otherwise its exit code or signal."""

    running: bool
    pid: int | None = None
    code: int | None = None
    signal: str | None = None
    returns: bool = False  # whether it will get a new process
    ends: list[ProcessEnd] = []


class GetProgram(Request[ProgramState], tag="program"):
    """Ask for the state of a program."""

    name: str


class EndProgram(Request[ProgramState], tag="end"):
    """End a program with SIGTERM, and with SIGKILL after the grace period; without one, with SIGKILL at once."""

    name: str
    grace_s: float | None = None


class ProgramWrites(Struct):
    """What the gate knows of a consumer's writes, and how many lines with handled keys it has printed by then."""

    state: WriteState
    key_lines: int = 0
    obstacle: str = ""  # why its writes cannot be held


class OrderWrites(Request[ProgramWrites], tag="writes"):
    """Watch, hold or release the writes of a consumer. The answer waits up to ``wait_s`` for a held write; after
    `PassOne`, for a further one."""

    name: str
    order: WriteOrder
    wait_s: float = 0.0


class Paused(Struct):
    """Whether a request has changed the state of a program. One that has ended or is in that state stays as it is."""

    is_changed: bool


class PauseProgram(Request[Paused], tag="pause-program"):
    """Freeze a program or let it go on, as a preparation that is no fault."""

    name: str
    is_paused: bool


class GetBehaviours(Request[dict[str, list[str]]], tag="habits"):
    """Ask what the programs' connections show about topics and acknowledged keys, by the kinds of `Habit`."""

    topics: list[str]
    keys: list[str]
    programs: list[str]  # all if it is empty


class Memberships(Struct):
    """The consumer groups of programs."""

    found: tuple[Membership, ...] = ()


class GetMemberships(Request[Memberships], tag="memberships"):
    """Ask in which consumer groups the programs' connections have read a topic."""

    topic: str
