"""The types of a test plan, which gives the cluster, load and faults of a run and is the run's only input.

A plan is immutable, and each value has a type and limits. Each TOML table of a plan file is a structure here. Durations
have a unit (``"30s"``); rates are operations per second over the whole run.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from operator import attrgetter
from pathlib import Path
from typing import Annotated, Any, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from lab.plan.aging_table import Aging
from lab.plan.drain_table import Drain as Drain
from lab.plan.duration import Duration
from lab.plan.fault_tables import FaultStep as FaultStep
from lab.plan.fault_tables import Nemesis as Nemesis
from lab.plan.fault_tables import changes_consumers, waits_for_cluster
from lab.plan.judge_table import Judge as Judge
from lab.plan.key_doc import Setting, key_doc
from lab.plan.load_table import AS_JAVA as AS_JAVA
from lab.plan.load_table import GRPC as GRPC
from lab.plan.load_table import INVISIBLE_S as INVISIBLE_S
from lab.plan.load_table import JAVA_CLIENT as JAVA_CLIENT
from lab.plan.load_table import LIBRARY as LIBRARY
from lab.plan.load_table import NOISE as NOISE
from lab.plan.load_table import PINNED as PINNED
from lab.plan.load_table import POP as POP
from lab.plan.load_table import Load as Load
from lab.plan.load_table import Small
from lab.plan.monitor_table import OWN_MONITOR as OWN_MONITOR
from lab.plan.monitor_table import Monitor as Monitor
from lab.plan.node_values import NodeValues
from lab.plan.simulation_table import Simulation as Simulation
from lab.plan.sites_table import FARTHEST as FARTHEST
from lab.plan.sites_table import Sites
from lab.plan.system_names import OWN_NODES, is_compose_file, is_system_file, names_text
from lab.plan.system_names import SHIPPED_SYSTEMS as SHIPPED_SYSTEMS

WRITTEN: Final = "written"
"""The field of `Plan` that holds them. It is no key of a plan file."""


@dataclass(frozen=True, slots=True)
class WrittenKeys:
    """The paths of the written keys, such as ``load.rate``. They take no part in a comparison of plans."""

    paths: frozenset[str] = field(default=frozenset(), compare=False)


PLAN_NAME = re.compile(r"[^\W_][\w.-]{0,99}")  # it becomes the name of a folder
SEED_COUNT = 2**63
MIN_TIME_LIMIT = Duration.seconds(10)
MAX_TIME_LIMIT = Duration.seconds(24 * 3600)
ROCKETMQ = "rocketmq"
BROKER = "broker"
HELPER = "helper"
"""The role of the services of a compose file that are no part of the cluster, such as jobs and dashboards."""
DIGEST_KEY = "system-file"
"""The key of a system file's digest in the table [versions]. A plan has it once the file was executed."""
WORKLOAD_DIGEST_KEY = "workload-file"
MASTER_SLAVE = "master-slave"
DLEDGER = "dledger"
CONTROLLER = "controller"
MODES = (MASTER_SLAVE, DLEDGER, CONTROLLER)
DLEDGER_SIZES = (1, 3, 5, 7)
DLEDGER_REPLICAS = 3  # unless the plan sets a number
SYSTEM_FILE_DEFAULTS: dict[str, dict[str, Any]] = {
    "cluster": {"mode": "", "replicas": 3},
    "load": {"queues": 1, "consumers": 0, "readers": 1},
}
"""The defaults for a system with a system file. An empty mode is the first one that it declares."""
CONTROLLERS = 3  # unless the plan sets a number; the default of replicas, too
MESSAGE_TYPES = ("NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED")
LONGEST_WAIT = Duration.seconds(600)
INJECTORS = ("nft", "iptables")
FAST_HEAL = "fast-heal"
LINUX_TCP = "linux"
TCPS = (FAST_HEAL, LINUX_TCP)
RESTART = "restart"
SWITCH = "switch"
RECONFIGURE = "reconfigure"
DISKS = ("folder", "ext4", "xfs")
PROMOTE_BYS = ("call", RESTART, SWITCH, RECONFIGURE)
AS_IT_WAS = "as-it-was"
EMPTY = "empty"
COPIED = "copied"
RETURNS = ("as-slave", AS_IT_WAS, EMPTY, COPIED)
SAME = "same"
MASTER_ROLES = ("ASYNC_MASTER", "SYNC_MASTER")

Count = Annotated[int, Meta(ge=0, le=1_000_000)]


def names_folder(name: str) -> bool:
    """Return whether a version in a plan means the folder of an unpacked release.

    A number is always a release, even if the current folder contains a folder with that name, whose programs would
    otherwise run in place of RocketMQ's.
    """
    return os.sep in name or (re.fullmatch(r"\d+(\.\d+)+", name) is None and Path(name).is_dir())


class ClusterTable(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The cluster to start: the number of broker groups, of replicas in each, and of name servers."""

    system: Annotated[
        str,
        key_doc(
            f"the nodes under test: {names_text()}; see `lab docs your-system` and `lab docs assess`",
            ROCKETMQ,
        ),
    ] = OWN_NODES
    version: Annotated[
        str,
        key_doc(
            "the system's release; commands also take the path of your own build, as with --version",
            "4.9.7",
            without="the default release",
        ),
    ] = ""
    files: Annotated[
        str,
        key_doc(
            "the folder with [your configuration files](../experiments.md#on-your-own-files), relative to the plan; "
            "each run reads the cluster from them",
            "conf",
        ),
    ] = ""
    mode: Annotated[
        str,
        key_doc(
            "the topology, one of the system's modes (`lab docs broker-settings`); RocketMQ has master-slave, "
            "dledger and controller",
            DLEDGER,
        ),
    ] = MASTER_SLAVE
    groups: Annotated[int, Meta(ge=1, le=26), key_doc("groups of brokers, broker-a to broker-z", 2)] = 1
    replicas: Annotated[
        Small,
        key_doc(
            "nodes of each group, its master included; 1, 3, 5 or 7 in mode dledger",
            3,
            without="2, or 3 in modes dledger and controller",
        ),
    ] = 2
    sizes: Annotated[
        tuple[Small, ...],
        key_doc(
            "mode master-slave: nodes of each group where they differ; groups and replicas are not needed then", [2, 1]
        ),
    ] = ()
    aim: Annotated[
        str,
        key_doc(
            "the group that a fault hits if its target, such as leader, names none",
            "broker-b",
            without="the one that promises least if they differ, else one that is drawn",
        ),
    ] = ""
    namesrvs: Annotated[
        Small,
        key_doc(
            "name servers; in mode controller each has a controller in it", 3, without="1, or 3 in mode controller"
        ),
    ] = 1
    roles: Annotated[
        dict[str, Annotated[int, Meta(ge=0, le=64)]],
        key_doc(
            "nodes of the other roles that a system file declares, each on a host of its own",
            {"controller": 3},
            without="as the file says",
        ),
    ] = {}
    broker_role: Annotated[
        str, key_doc("added by a run: what the system file calls the nodes that hold messages", "nsqd")
    ] = BROKER
    hosted_role: Annotated[
        str, key_doc("added by a run: a role that the brokers fill themselves, and of which one leads", "controller")
    ] = ""
    services: Annotated[
        dict[str, tuple[str, ...]],
        key_doc("added by a run: the services of a compose file, by their role", {"broker": ["kafka1", "kafka2"]}),
    ] = {}
    masked_settings: Annotated[
        tuple[str, ...],
        key_doc("settings whose values are never shown; a run adds those that the system declares secret", ["licence"]),
    ] = ()
    java: Annotated[
        int,
        Meta(ge=0, le=99),
        key_doc("the release of Java for Apache RocketMQ's servers, which the lab downloads; 0: the machine's", 17),
    ] = 0
    proxies: Annotated[
        int, Meta(ge=0, le=8), key_doc("proxies for the gRPC clients of RocketMQ 5, each on a host of its own", 2)
    ] = 0
    topic_types: Annotated[
        dict[str, str],
        key_doc(
            f"topics that are created with a message type: {', '.join(MESSAGE_TYPES)}", {"payments": "TRANSACTION"}
        ),
    ] = {}
    ordered_groups: Annotated[
        tuple[str, ...], key_doc("consumer groups that get the messages of a message group in order", ["ledger"])
    ] = ()
    topic_on_slaves: Annotated[
        bool, key_doc("load waits until slaves have the topic; the lab creates it on Apache's", False)
    ] = True
    topics: Annotated[
        tuple[str, ...], key_doc("further topics, for commands and programs; the load does not use them", ["audit"])
    ] = ()
    more_topics: Annotated[
        int, Meta(ge=0, le=5_000), key_doc("additional topics without messages, which only add metadata", 2000)
    ] = 0
    spares: Annotated[
        int, Meta(ge=0, le=4), key_doc("hosts of each group kept ready, beside those that the plan's faults need", 2)
    ] = 0
    lever: Annotated[
        str,
        key_doc(
            "how partitions are made: nft (one set in the switch) or iptables (rules on each host)",
            "iptables",
            words=INJECTORS,
        ),
    ] = "nft"
    tcp: Annotated[
        str,
        key_doc(
            "the hosts' TCP: fast-heal (it retransmits every second, and soon gives up a closed connection) or linux "
            "(the kernel's defaults: it may wait after a cut for as long as that lasted, and deliver requests late)",
            "linux",
            words=TCPS,
        ),
    ] = FAST_HEAL
    lines: Annotated[
        int,
        Meta(ge=1, le=2),
        key_doc("network links of each host; if the first fails, the second takes over", 2),
    ] = 1
    disk: Annotated[
        str,
        key_doc(
            "where nodes store: in a folder of the run, or each on a file system of its own, which can lose its power "
            "or fail",
            "xfs",
            words=("", *DISKS),
            without="ext4 where a fault cuts power or fails disks, else folder",
        ),
    ] = ""
    file_moments: Annotated[
        bool,
        key_doc(
            "watch all file operations of the nodes, so that faults by hand can wait for one; a plan's own faults with "
            "when=file: do not need it",
            True,
        ),
    ] = False
    prepare_for: Annotated[
        tuple[str, ...],
        key_doc("faults that an experiment may inject; the cluster is set up as if the plan had them", ["power:all"]),
    ] = ()
    ephemeral: Annotated[
        dict[str, Annotated[int, Meta(ge=0, le=64)]],
        key_doc(
            "how many nodes of each role have storage like a pod's emptyDir, which survives a kill and is empty after "
            "a roll; of brokers, the last ones of each group",
            {"broker": 3},
        ),
    ] = {}
    node_values: NodeValues = {}
    ready_within: Annotated[Duration, key_doc("how soon after its start the cluster must serve requests", "90s")] = (
        Duration.seconds(30)
    )
    slower_polls: Annotated[
        int,
        Meta(ge=1, le=3),
        key_doc("the factor by which the lab polls real nodes less often, which saves CPU time", 2),
    ] = 1
    timer_slack: Annotated[
        Duration | None,
        key_doc(
            "how late the kernel may wake a sleeping thread of a node's process, which saves CPU time",
            "20ms",
            least=Duration(0),
            most=Duration.seconds(0.1),
            without="as for the lab itself",
        ),
    ] = None
    promote_as: Annotated[
        str,
        key_doc(
            "mode master-slave: the brokerRole of a promoted slave; same: as masters have it in this plan",
            "ASYNC_MASTER",
            words=(SAME, *MASTER_ROLES),
        ),
    ] = SAME
    promote_by: Annotated[
        str,
        key_doc(
            "mode master-slave: how a slave is promoted: call (an admin call), restart (brokerId and brokerRole "
            "edited, then restarted), switch (mqadmin switchMaster, which loses nothing while the master answers) or "
            "reconfigure (Apache's brokers only: mqadmin updateBrokerConfig without a restart, which loses messages)",
            SWITCH,
            words=PROMOTE_BYS,
            without="call, or restart on Apache's brokers",
        ),
    ] = "call"
    posix_states: Annotated[
        bool,
        key_doc("false: adaptive power cuts leave only the crash states that ext4 and XFS allow", False),
    ] = True
    repair: Annotated[
        bool,
        key_doc(
            "if a broker refuses to start after a crash, run the vendor's documented repair, where the system has a "
            "command for it, and start the broker again",
            True,
        ),
    ] = False
    resets_progress: Annotated[
        bool,
        key_doc(
            "Apache's master-slave, with promote_by = restart: before its promotion, a slave forgets how far delay "
            "levels, timers and transactions have been processed",
            True,
        ),
    ] = False
    lowers_offsets: Annotated[
        bool,
        key_doc(
            "Apache's master-slave, with returns = copied: before a promotion, the consumers are restarted, and their "
            "offsets on the slave are lowered to the ends of its queues; false leaves that step out",
            False,
        ),
    ] = True
    returns: Annotated[
        str,
        key_doc(
            "mode master-slave: how a former master returns after another one was promoted: as-slave; empty, "
            "as a slave without its store; copied, by the manual's whole procedure with a copy of the promoted slave's "
            "store, which needs promote_by = restart; or as-it-was, with its old configuration file",
            AS_IT_WAS,
            words=RETURNS,
        ),
    ] = "as-slave"
    replace_after: Annotated[
        Duration,
        key_doc("mode master-slave: how long after a promotion a new slave replaces a destroyed node", "5s"),
    ] = Duration.seconds(1)

    @property
    def nodes(self) -> tuple[int, ...]:
        """The number of nodes in each group."""
        return self.sizes or (self.replicas,) * self.groups

    @property
    def has_ephemeral_stores(self) -> bool:
        """Whether a roll deletes the store of some node."""
        return any(self.ephemeral.values())

    @property
    def names_file(self) -> bool:
        """Whether ``system`` is the path of a user's own system file or compose file."""
        return is_system_file(self.system) or self.names_compose_file

    @property
    def names_compose_file(self) -> bool:
        """Whether ``system`` is the path of a compose file."""
        return is_compose_file(self.system)

    @property
    def has_system_file(self) -> bool:
        """Whether a system file describes the system: a user's own, or a shipped one."""
        return self.names_file or self.system in SHIPPED_SYSTEMS


class Plan(Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The complete description of one run."""

    name: Annotated[str, key_doc("of the run's folder: letters, digits, -, _ and .", "failover")] = "run"
    text: Annotated[str, key_doc("what the plan shows, in a sentence or two", "The leader is killed under load.")] = ""
    seed: Annotated[
        Annotated[int, Meta(ge=0, le=SEED_COUNT - 1)] | None,
        key_doc(
            "the seed of all random choices: the same seed makes the same choices",
            7,
            without="a new one each time, which is stored in the run's folder",
        ),
    ] = None
    time_limit: Annotated[
        Duration,
        key_doc(
            "how long the load lasts, without start, drain and [waits](../experiments.md#what-a-run-waits-for)",
            "60s",
            least=MIN_TIME_LIMIT,
            most=MAX_TIME_LIMIT,
        ),
    ] = Duration.seconds(30)
    from_experiment: Annotated[
        bool,
        key_doc(
            "the plan repeats an experiment: its time limit may be below 10s, and its load goes on until sends succeed "
            "after the last healing",
            True,
        ),
    ] = False
    files: Annotated[
        tuple[str, ...],
        key_doc(
            "the paths of [your own faults and checks](../your-faults-and-checks.md), which other keys may "
            "then name without their folders; the lab fills it in",
            ["faults/stall.py"],
        ),
    ] = ()
    simulated: Annotated[
        bool, key_doc("run in one process and in virtual time, without namespaces (`lab docs simulation`)", True)
    ] = False
    save_cpu: Annotated[
        bool,
        key_doc(
            "as in an assessment, the servers run without the features that the load does not need, and their timers "
            "may fire late; what the plan sets stays",
            True,
        ),
    ] = False
    cluster: ClusterTable = ClusterTable()
    load: Load = Load()
    broker: Annotated[
        dict[str, Setting],
        key_doc(
            "RocketMQ properties of every broker, or the settings of a system file", {"flushDiskType": "SYNC_FLUSH"}
        ),
    ] = {}
    topic: Annotated[dict[str, Setting], key_doc("a system file's settings of the topic", {"retention.ms": -1})] = {}
    client: Annotated[dict[str, Setting], key_doc("settings of the clients", {"linger.ms": 5})] = {}
    role: Annotated[
        dict[str, Setting],
        key_doc("a system file's settings for the nodes of one role", {"controller.min.insync.replicas": 2}),
    ] = {}
    master: Annotated[
        dict[str, Setting],
        key_doc("RocketMQ properties of nodes that start as master (mode master-slave)", {"brokerRole": "SYNC_MASTER"}),
    ] = {}
    slave: Annotated[
        dict[str, Setting], key_doc("RocketMQ properties of nodes that start as slave", {"slaveReadEnable": True})
    ] = {}
    namesrv: Annotated[
        dict[str, Setting], key_doc("RocketMQ properties of every name server", {"scanNotActiveBrokerInterval": 1000})
    ] = {}
    proxy: Annotated[
        dict[str, Setting], key_doc("RocketMQ settings of every proxy", {"defaultInvisibleTimeMills": 15000})
    ] = {}
    nodes: Annotated[
        dict[str, Setting],
        key_doc(
            "settings of single nodes, as NODE.KEY; they overrule those of the other tables",
            {"broker-b-0.brokerRole": "ASYNC_MASTER"},
        ),
    ] = {}
    aging: Aging = Aging()
    fault: tuple[FaultStep, ...] = ()
    nemesis: Nemesis = Nemesis()
    sites: Sites = Sites()
    drain: Drain = Drain()
    judge: Judge = Judge()
    monitor: Monitor = Monitor()
    simulation: Simulation = Simulation()
    flaws: Annotated[
        tuple[str, ...], key_doc("planted flaws of the built-in brokers (`lab docs flaws`)", ["reply-before-fsync"])
    ] = ()
    lever_flaws: Annotated[tuple[str, ...], key_doc("planted flaws of the fault injection", ["no-cut"])] = ()
    client_flaws: Annotated[tuple[str, ...], key_doc("planted flaws of the clients", ["overlook"])] = ()
    versions: Annotated[
        dict[str, str], key_doc("added by a run: the versions that carried it out", {"python": "3.11.2"})
    ] = {}
    origins: Annotated[
        dict[str, str],
        key_doc(
            "added by a run: the file and the line of each value in which nodes differ",
            {"nodes.broker-b-0.brokerRole=ASYNC_MASTER": "broker-b.properties:5"},
        ),
    ] = {}
    caveats: Annotated[
        tuple[str, ...],
        key_doc(
            "added by a run: how its cluster differs from your files, which each result repeats",
            ["The built-in broker stands in for RocketMQ 5.5.1, and has its defaults."],
        ),
    ] = ()
    written: WrittenKeys = WrittenKeys()

    def sets(self, path: str) -> bool:
        """Return whether a key such as ``load.rate`` is written, or has got another value than its default since."""
        value_in = attrgetter(path)
        return bool(value_in(self) != value_in(Plan())) or path in self.written.paths

    def with_absent(self, table: str = "", /, **values: object) -> Plan:
        """Return the plan with these values for those keys of a table that it does not set. Without ``table``, they
        are keys above all tables."""
        absent = {key: value for key, value in values.items() if not self.sets(f"{table}.{key}" if table else key)}
        return replace(self, **({table: replace(getattr(self, table), **absent)} if table else absent))

    def poll_pause_s(self, usual_s: float) -> float:
        """Return the pause between two requests with which the lab observes a node."""
        return usual_s * (self.simulation.slower_polls if self.simulated else self.cluster.slower_polls)

    @property
    def is_open_ended(self) -> bool:
        """Whether the times of the faults depend on the cluster, so that the load waits for the last one."""
        are_chained = self.from_experiment or any(step.after or step.during for step in self.fault)
        take_long = self.awaits_service or changes_consumers(self.fault, self.nemesis)
        return self.nemesis.adaptive or take_long or self.aging.is_wanted or are_chained

    @property
    def awaits_service(self) -> bool:
        """Whether faults wait for the cluster, and so does the end of the load."""
        return waits_for_cluster(self.fault, self.nemesis)

    def with_system_in(self, folder: Path) -> Plan:
        """Return the plan with the absolute path of its system file, if it names one relative to this folder."""
        if not self.cluster.names_file:
            return self
        return replace(self, cluster=replace(self.cluster, system=str(folder.absolute() / self.cluster.system)))


# --- Remembers which keys a plan's author has written, since the lab may choose only the others.


def written_keys(tables: Mapping[str, Any]) -> WrittenKeys:
    """Return the keys that have a value in the tables of a plan."""
    paths: set[str] = set()
    for name, table in tables.items():
        if isinstance(table, Mapping):
            paths.update(f"{name}.{key}" for key, value in table.items() if value is not None)
        elif table is not None:
            paths.add(name)
    return WrittenKeys(frozenset(paths))
