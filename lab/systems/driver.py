"""The base class of a broker's driver, which checks a test plan, finds the servers and creates the cluster's adapter.

It has all that the lab needs of a broker before a cluster exists. `lab.systems.registry` finds the driver of a plan.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, NamedTuple, Protocol

from lab.plan.workload_catalogue import ClientNeed
from lab.systems.interface.modes import Mode, mode_chosen_by, mode_named
lazy from checkers.declarations.claims import Claims
lazy from checkers.node_logs.traces import LossTrace, Recognized
lazy from lab.errors import PlanError
lazy from lab.infrastructure import Hosts
lazy from lab.plan.aging_table import AgingSigns
lazy from lab.plan.plan import Plan, names_folder
lazy from lab.plan.settings.assignments import Origins
lazy from lab.plan.settings.declared import Declarations
lazy from lab.plan.settings.resolved import Resolved
lazy from lab.plan.topology import Topology, topology_of
lazy from lab.recording.rundir import RunDir
lazy from lab.systems.compose.drivers.interface import ComposeDriver
lazy from lab.systems.downloads.downloading import Download, Needed
lazy from lab.systems.downloads.program_files import digest_of_programs
lazy from lab.systems.interface.changes import changed_plan, changes_of
lazy from lab.systems.interface.contract import System
lazy from lab.systems.interface.known_losses import KnownLoss
lazy from lab.systems.interface.node_plans import plans_of_nodes
lazy from lab.systems.system_files.calls.workload import FileWorkload
lazy from lab.systems.system_files.system_file import SystemFile
lazy from nemesis.catalogue import FaultSpec
lazy from nemesis.injectors.planned_restarts import Change

if TYPE_CHECKING:
    from lab.plan.duration import Duration
    from lab.plan.mistakes import Mistake, ParsedToml


class RefusalLines(NamedTuple):
    """Regular expressions for lines of the servers' output, the most telling first. They count only in a cluster
    with cluster.node_values, in which a refusal is permanent."""

    at_start: tuple[str, ...] = ()
    at_failover: tuple[str, ...] = ()


NEEDS_OWN_NODES: Final = "'voter' needs the election log of the built-in brokers"
DEFAULT_FAULTS: Final = ("partition:isolate-leader", "kill:leader")
RELEASE_TIME_LIMIT: Final = "90s"
"""For real servers: they start, register and elect slowly, and a shorter run with faults often proves nothing."""


class Review(NamedTuple):
    """What a driver has found in a plan."""

    mistakes: Sequence[Mistake] = ()
    without_effect: Sequence[str] = ()  # settings that the system has, and that change nothing in this plan


class Choices(NamedTuple):
    """What the options of a run without a plan file have chosen."""

    system: str
    mode: str
    settings: Sequence[str]  # only the keys
    faults: Sequence[str]


FULL_POLL: Final = 32
"""Where polls are costly, a consumer pauses after each one that has fewer messages."""


class IdleFeature(NamedTuple):
    """A feature of the servers that the load does not use, and whose work would distort the measured times."""

    name: str  # a phrase: "the timer wheel for delayed messages"
    setting: str
    off: str
    on: str


class Survey(Protocol):
    """The ability of a driver to learn its nodes by starting them once."""

    def __call__(
        self, plan: Plan, source: ParsedToml, tables: Mapping[str, Any], *, may_start: bool
    ) -> tuple[Plan, list[str]]:
        """Return the plan with its nodes, and what the user should see before the start. Raises PlanError and
        SetupError; without ``may_start`` NotSurveyedError if the nodes are not known from an earlier survey."""


class Servers(Protocol):
    """Which servers a plan runs, and where they come from."""

    def title(self, plan: Plan) -> str:
        """Return what results call the system, without its version."""
        return Path(plan.cluster.system).name

    def version(self, plan: Plan) -> str:
        """Return the version of the servers of a checked plan; empty if only a running cluster can tell it."""
        return plan.versions.get(plan.cluster.system, plan.cluster.version)

    def download(self) -> Download | None:
        """Return how `lab fetch` gets the servers; None if the lab downloads none."""
        return None

    def needed_downloads(self, plan: Plan, version: str) -> list[Needed]:
        """Return what must be in the cache for a plan whose servers have this version."""
        return []

    def build_checksums(self, plan: Plan) -> dict[str, str]:
        """Return the entries of [versions] for the user's own builds in a plan and its rolls: `build`, `build-2` and so
        on. Raises PlanError and SetupError."""
        if (download := self.download()) is None:
            return {}
        versions = dict.fromkeys([plan.cluster.version, *(change.version for _, change in changes_of(plan))])
        checksums = filter(None, map(download.checksum, filter(None, versions)))
        return {
            "build" if number == 1 else f"build-{number}": f"sha256:{checksum}"
            for number, checksum in enumerate(checksums, 1)
        }


class Modes(Protocol):
    """The topologies in which the system runs. Only the driver itself acts on their names."""

    def modes(self) -> Sequence[Mode]:
        """Return the modes, the default one first, as far as they are known without executing a user's file."""
        return ()

    def mode(self, plan: Plan) -> Mode | None:
        """Return the mode of a checked plan; None if the system has no modes."""
        return mode_named(self.modes(), plan.cluster.mode)

    def is_deprecated(self, plan: Plan) -> bool:
        """Return whether the vendor has given up the mode of a checked plan, so that nobody is told to move to it."""
        mode = self.mode(plan)
        return mode is not None and mode.is_deprecated

    def missing_mode(self, plan: Plan) -> str:
        """Return a clause if the plan's servers lack its mode, which other releases have; otherwise nothing."""
        mode = mode_named(self.modes(), plan.cluster.mode)
        return "" if mode is None else mode.version_refusal(plan.cluster.version)

    def move_to_mode(self, tables: dict[str, Any], name: str) -> None:
        """Remove from the tables of a plan what they must not have in the mode that an option gives them."""
        return


class PlanMaking(Protocol):
    """How a plan is made from options, settings and compose files."""

    def default_tables(self, choices: Choices) -> dict[str, Any]:
        """Return the tables of the plan for a run without a plan file. Chosen faults replace the default ones."""

    def declared_settings(self) -> Declarations:
        """Return the settings that the lab reasons about, as far as they are known without executing a user's file."""
        return Declarations()

    def resolved_settings(self, plan: Plan, origins: Origins | None = None) -> Resolved:
        """Return the values in force for a plan. This may execute a system file, and raise PlanError and SetupError."""

    def plans_of_groups(self, plan: Plan) -> Mapping[str, Sequence[Plan]]:
        """Return, by group, a plan without [nodes] for each kind of its nodes. This executes nothing."""
        plans = plans_of_nodes(plan, self.declared_settings())
        return {group.name: plans for group in topology_of(plan).groups}

    def table_of_setting(self, key: str) -> str:
        """Return the table of a plan in which a setting belongs that was given without one, as by --set."""
        return "broker"

    def compose_driver(self) -> ComposeDriver | None:
        """Return what recognizes and tests the broker in a compose file; None if nothing does."""
        return None


class PlanChecking(Protocol):
    """The steps that check and complete a plan, in the order in which `lab.stages.checking.checked_plan` takes them."""

    can_be_simulated: bool = False
    takes_own_workloads: bool = False
    """Whether it can run workloads without messages, which bring their own clients."""
    has_broker_groups: bool = False
    """Whether each group of replicas has brokers of its own, unlike partitions, which share theirs."""
    may_elect_unprompted: bool = False
    """Whether an election or a lag may come without any fault, for all that the lab knows of its servers."""
    topic_punctuation: str = "%|_-"
    """What the name of a topic may have beside letters and digits."""
    routing_settings: tuple[str, ...] = ()
    """The keys of [topic] that say which messages a topic gets, so that two topics cannot share them."""

    def with_needs(self, plan: Plan) -> Plan:
        """Return the plan with the nodes, topics and settings that its load needs. This executes nothing."""
        return plan

    def with_roles(self, plan: Plan, source: ParsedToml) -> Plan:
        """Return the plan with the roles of the system's nodes. This may execute a system file, and raises nothing."""
        return plan

    @property
    def survey(self) -> Survey | None:
        """How the nodes are learned; None if the plan tells them without a start."""
        return None

    def knows_nodes(self, plan: Plan) -> bool:
        """Return whether the plan tells the names of all nodes yet, so that its faults and sites can be checked."""
        return True

    def mistakes(self, plan: Plan) -> Iterator[Mistake]:
        """Yield the mistakes that show without a server and without executing a system file."""

    def unmet_needs(self, plan: Plan) -> dict[ClientNeed, str]:
        """Return what the plan's clients cannot do for a workload, each with the reason as a clause. This may execute a
        system file, so `installed_review` reports it at the latest."""

    def refuse_fault(self, spec: FaultSpec, plan: Plan, fault_words: Sequence[str]) -> None:
        """Raise PlanError for a fault that the plan alone rules out. ``fault_words`` are the words of its text."""
        return

    def settings_review(self, plan: Plan) -> Review:
        """Check the settings of the servers, if that needs neither a download nor a system file."""
        return Review()

    def installed_review(self, plan: Plan) -> Review:
        """Check what only the downloaded server or the system file knows. Raises PlanError for a mistake in that file,
        and SetupError if something is not on this machine."""
        return Review()

    def remarks(self, plan: Plan) -> Iterator[str]:
        """Yield a sentence for each value of a correct plan that may not do what its author expects."""
        return iter(())

    def with_versions(self, plan: Plan) -> Plan:
        """Return the plan whose table [versions] has just what identifies the servers and their clients. Raises
        SetupError if one of them is missing."""

    def polls_per_round(self, plan: Plan) -> int:
        """Return how many requests a consumer makes between two pauses of `load.poll_pause`."""
        return 1 if plan.load.consumes else 0

    def may_call_syncfs(self, plan: Plan) -> bool:
        """Return whether the servers may sync with syncfs(2). No shipped one does, and a user's own are unknown."""
        return plan.cluster.names_file

    def with_possible_load(self, plan: Plan) -> Plan:
        """Return the plan without the default clients that the system cannot have."""
        return plan

    def with_usual_routing(self, plan: Plan) -> Plan:
        """Return the plan with the system's default of `load.routing`, unless it names one or needs pinned sends."""
        return plan


class Running(Protocol):
    """What a run needs to start the system, to record it and to judge it."""

    refusal_lines: RefusalLines = RefusalLines()
    """How its servers show the mistakes that cluster.node_values gives them."""

    elects_quickly: bool = False
    """Whether two seconds of load after the last fault are enough for a shrunk plan to prove a recovery."""
    overtime_ns: int = 0
    """How long the load may go on after the time limit, if no plan can know how long a node takes to start."""
    recovers_slowly: bool = False
    """Whether that overtime also follows faults that restart no node, since clients find a new leader late."""
    usable_disk_share: float = 1.0
    """The servers refuse messages once this share of their file system is used."""
    keeps_messages_in_memory: bool = False
    """Whether each stored message also takes memory, for the estimate of a run's size."""

    def foreign_programs(self, plan: Plan) -> list[str]:
        """Return the code that the plan makes the lab run as this system, unless it is shipped or downloaded: one
        phrase for each, such as "the containers of compose.yml". This executes nothing."""
        return []

    def system_file(self, plan: Plan) -> SystemFile | None:
        """Return the methods of the system in the form of a system file; None if it implements the contract itself."""
        return None

    def own_workloads(self, plan: Plan) -> Mapping[str, str]:
        """Return the system's workloads without messages by name, each with a line on what it does. This may execute a
        system file."""
        return {}

    def workload(self, plan: Plan) -> FileWorkload | None:
        """Execute and return the plan's workload without messages; None if it has none. Raises PlanError."""
        return None

    def programs_digest(self, plan: Plan) -> str:
        """Return a text that changes when the programs of a checked plan are rebuilt, so that a batch does not continue
        with the results of others. The default is for servers in a folder that the plan names as their version."""
        version = plan.cluster.version
        return digest_of_programs([str(Path(version).absolute())]) if version and names_folder(version) else ""

    def kept_file(self, plan: Plan) -> bytes | None:
        """Return the content of the file that the plan names as its system, if the run's folder shall have a copy."""
        return None

    def claims(self, plan: Plan) -> Claims:
        """Return what the system promises with the settings of a checked plan."""

    def claims_without_server(self, plan: Plan, values: Resolved) -> Claims:
        """Return what follows from the settings alone, which excludes the timers. ``values`` are the plan's
        `resolved_settings`, and the lab need not be able to run it. Raises ValueError and PlanError for wrong ones."""
        return self.claims(plan)

    def system(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> System:
        """Return the system of a checked plan, whose nodes are not started yet."""

    def aging_signs(self, plan: Plan) -> AgingSigns:
        """Return the files that show the age of a broker's store in a checked plan. Raises PlanError."""
        return {}

    def prepare_next_start(self, plan: Plan, node_folders: Sequence[Path], say: Callable[[str], None]) -> None:
        """Keep in the cache what shortens later starts, after a run whose cluster has served."""
        return


class Rolling(PlanMaking, Servers, Protocol):
    """Rolling restarts that change the version or settings."""

    def version_to_return_to(self, plan: Plan) -> str:
        """Return the version with which a roll brings the nodes back to what they begin with. Raises PlanError."""
        download = self.download()
        if version := plan.cluster.version or (download.default_version if download else self.version(plan)):
            return version
        raise PlanError("an upgrade needs the version to begin with and to return to: name it with --version")

    def change_refusal(self, plan: Plan, change: Change) -> str:
        """Return why the nodes of a plan cannot get a change, or cannot prove it; nothing if they can."""
        return ""

    def changed(self, plan: Plan, change: Change) -> Plan:
        """Return the plan of nodes that have got a change. Nothing is checked."""
        return changed_plan(plan, change, self.resolved_settings(plan).declared, self.table_of_setting)


class BackgroundClusters(Modes, Protocol):
    """What differs in a cluster for a user's own programs (`lab.apps.background`)."""

    reuses_queue_offsets: bool = False
    """Whether a topic that is deleted and created again counts from 0, while the brokers' logs keep its old messages.
    The replicas of such a topic cannot be judged."""

    def background_mode(self, setting_keys: Collection[str]) -> str | None:
        """Return the mode of a test's cluster that names none; None leaves it to the defaults of a plan."""
        return mode_chosen_by(self.modes(), setting_keys) or None

    def default_proxies(self) -> int:
        """Return how many proxies such a cluster gets unless its plan says so."""
        return 0

    def proxy_advice(self) -> str:
        """Return how to get a proxy for gRPC clients."""
        return "this system has none; programs find it through the variables of `environment`"

    def for_programs(self, plan: Plan) -> Plan:
        """Return the plan with the settings and spare hosts that programs and users at a shell expect."""
        return plan

    def settings_for_consumers(self, plan: Plan, members: int) -> dict[str, str]:
        """Return what a trial changes in a plan, so that it tests a user's consumers as they would really run.
        ``members`` is how many of them may be in one group."""
        return {}

    def can_shift_clocks(self, plan: Plan) -> bool:
        """Return whether the fault clock can work on the nodes of a checked plan."""
        return True


class KnownDefects(Protocol):
    """What the lab has found in the system's releases, so that it recognizes it in a run."""

    def known_losses(self) -> Sequence[KnownLoss]:
        """Return the losses that the lab has reproduced, in all versions."""
        return ()

    def delays_after_election(self, trace: LossTrace) -> Iterable[Recognized]:
        """Return the timers and known defects that the servers' logs show for sends that failed after an election."""
        return ()

    def server_system(self, plan: Plan) -> str:
        """Return the name of the system whose `known_losses` apply to the servers of a checked plan."""
        return plan.cluster.system


class Costs(Protocol):
    """What the servers need of the machine, and how a batch of runs can save CPU time."""

    has_costly_start: bool = False
    """Whether a node needs seconds of CPU time and hundreds of megabytes to start, as a JVM does."""
    timer_slack: Duration | None = None
    """The `cluster.timer_slack` of assessments and searches, if the timers of idle servers take much CPU time."""

    def has_costly_polls(self, plan: Plan) -> bool:
        """Return whether each request of a consumer costs the servers so much CPU time that it should ask seldom."""
        return False

    def idle_features(self, plan: Plan) -> Sequence[IdleFeature]:
        """Return what an assessment or a search of a checked plan may switch off, unless the user has set it."""
        return ()


class Driver(Costs, KnownDefects, BackgroundClusters, Rolling, Running, PlanChecking, PlanMaking, Servers, Protocol):
    """One system that plans can name. An instance has no state, and imports what a method needs when it is called.

    Drivers inherit from this class and override members of any part. A new member goes into the part whose job it
    serves; with a default, it needs no change in the drivers that lack the feature. What only an audit or an
    assessment needs belongs to the system's `lab.advice.advisors.Advisor`.
    """
