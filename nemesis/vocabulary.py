"""All words in which faults are asked for, each with a sentence and an example, and the effects of each fault. The
parser reads them from here, and so do `lab faults` and docs/reference/faults.md; the words for targets stand in
`targets`, and those for partitions in `shapes`. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from nemesis.effects import Effect, Effects, Need
from nemesis.file_moments import WRITES, FileCall, calls_in
from nemesis.shapes import SHAPES as SHAPES
from nemesis.shapes import STANDS as STANDS
from nemesis.topic_lever import ALTER, TopicChange
from nemesis.world import FIRST_JOURNALED_STATE, DiskFailure, Lag, Moment, Tail

TROUBLES: Final = tuple(member.value for member in DiskFailure)
"""Ways in which a disk fails."""
TAILS: Final = tuple(member.value for member in Tail if member is not Tail.GONE)
ROLL_WAITS: Final = ("caught-up", "port")
"""What a roll waits for before it stops the next node."""
FSYNC_AND_OUTSIDE: Final = "fsync+outside-replication"
_HELD_FSYNCS: Final = ("window=fsync", f"window={FSYNC_AND_OUTSIDE}")
SIGNALS: Final = ("KILL", "TERM")
"""By which a process ends."""
STATES: Final = 2 * FIRST_JOURNALED_STATE
"""The numbers of crash states are below this."""
DRAWN_STATES: Final = {"any": range(FIRST_JOURNALED_STATE), "journaled": range(FIRST_JOURNALED_STATE, STATES)}
"""The words for a crash state that is drawn, each with the numbers from which it draws."""
DEFAULT_TROUBLE: Final = DiskFailure.FAIL_SYNCS


@dataclass(frozen=True, slots=True)
class Option:
    """What may stand behind a fault's comma."""

    word: str
    says: str
    example: str


@dataclass(frozen=True, slots=True)
class Drawn:
    """How a search draws a kind of fault if the plan names no faults."""

    turn: int  # the kinds take turns as the first fault of a run, in this order
    plural: str  # the kind in a sentence
    weight: int = 1  # how likely it is to join the first fault of a run
    options: str = ""  # with which it is drawn
    with_restarts: bool = False  # it shows little unless nodes also restart, and then read their files or catch up
    joins_every: int = 0  # it takes no turn, and joins one seed in so many; the others keep their meaning


@dataclass(frozen=True, slots=True)
class Kind:
    """One kind of fault."""

    word: str
    says: str
    healing: str  # what healing does; empty for a permanent fault
    proven: str
    example: str
    target: str = ""  # the target if a plan names none
    options: tuple[Option, ...] = ()
    waits: bool = False  # whether its target may be `voter` or `elected`, for which the fault waits
    elected: bool = False  # whether it needs groups that elect their leader
    grave: bool = False  # it ends a process or loses data, so it is not suggested for a word that is merely similar
    effects: Effects = field(default_factory=Effects)
    effects_with: Mapping[str, Effects] = field(default_factory=dict, hash=False)
    """The effects that take the place of `effects` with an option: `how=slow`, or `tail` for any value."""
    effects_by_word: Mapping[str, Effects] = field(default_factory=dict, hash=False)
    """The same for a kind that takes a word of its own in place of a target."""
    drawn: Drawn | None = None  # None if a search draws it only where the plan names it

    @property
    def sentence(self) -> str:
        """What happens, and what healing does about it."""
        return f"{self.says}; {f'healing {self.healing}' if self.healing else 'it lasts'}"


_POWER_CUT: Final = (Effect.ENDS_PROCESS, Effect.LOSES_UNSYNCED, Need.OWN_DISK, Need.RUNNING_TARGET)
EPHEMERAL_STEP: Final = "store=ephemeral"
"""Marks the step of a roll that deletes a store. It follows from the cluster, so no plan writes it."""
_DESTRUCTION: Final = (Effect.ENDS_PROCESS, Effect.LOSES_STORE, Need.SPARE_NODE)
_DISK_NEEDS: Final = (Need.OWN_DISK, Need.FAILING_DISK, Need.RUNNING_TARGET)
_FILLING_NEEDS: Final = (Need.OWN_DISK, Need.DISK_WITHOUT_FUSE, Need.RUNNING_TARGET)
_ADDITION: Final = (Effect.ADDS_MEMBER, Need.MEMBERSHIP, Need.SPARE_NODE, Need.RUNNING_TARGET)
_REMOVAL: Final = (Effect.REMOVES_MEMBER, Need.MEMBERSHIP, Need.RUNNING_TARGET)


def _window_options(fault: str, ending: str) -> tuple[Option, Option]:
    """Return the options of the window before a fault; `ending` says what is special to that fault."""
    example = f"{fault},window=replication"
    says = f"replication: during its last few sends, the target's packets to the other brokers are lost; {ending}"
    says += "; outside-replication: several targets still reach each other"
    return (
        Option("window", says, example),
        Option(
            "longest", "the window ends after this time at the latest; by default 500ms", f"{example},longest=200ms"
        ),
    )


KINDS: Final = (
    Kind(
        "kill",
        "kill -9 ends the process, its store stays",
        "starts it again",
        "no process, and a port that refuses",
        "kill:leader",
        target="one",
        options=(
            Option(
                "signal",
                "TERM: a clean shutdown, as by an operator; by default KILL",
                "kill:leader,signal=TERM",
            ),
            *_window_options("kill:leader", "they pass again after the kill"),
        ),
        waits=True,
        grave=True,
        effects=Effects.of(Effect.ENDS_PROCESS, Need.RUNNING_TARGET),
        drawn=Drawn(1, "kills", weight=6),
    ),
    Kind(
        "power",
        "the host loses power: it stops answering, its processes end, and writes without an fsync are lost",
        "restores the power, and starts the node with what its disk kept",
        "a silent host, no process, and of two test files only the one with an fsync is left",
        "power:all",
        target="one",
        options=(
            Option(
                "tail",
                f"{', '.join(TAILS)}: what is left of the newest bytes that were not synced; by default nothing",
                "power:all,tail=torn",
            ),
            Option(
                "state",
                "any: each unsynced file keeps nothing, all, a prefix, all but holes, or only its length, and a new "
                "one may lose its name; journaled: only what ext4 or XFS can leave; the record tells the drawn number, "
                "which repeats the state in place of the word",
                "power:all,state=any",
            ),
            *_window_options("power:leader", f"fsync, or {FSYNC_AND_OUTSIDE}: its fsyncs do not complete meanwhile"),
        ),
        waits=True,
        grave=True,
        effects=Effects.of(*_POWER_CUT),
        effects_with=dict.fromkeys(("tail", "state", *_HELD_FSYNCS), Effects.of(*_POWER_CUT, Need.FAILING_DISK)),
        drawn=Drawn(2, "power cuts", weight=4),
    ),
    Kind(
        "destroy",
        "kill -9, and its disk is gone",
        "",
        "no process, and no folder of its store",
        "destroy:master",
        target="master",
        options=(
            Option("rejoin", "yes: it starts again, empty, under its old name", "destroy:slave,rejoin=yes"),
            *_window_options("destroy:leader,rejoin=yes", "they stay lost until the healing"),
        ),
        waits=True,
        grave=True,
        effects=Effects.of(*_DESTRUCTION, permanent=True),
        effects_with={"rejoin=yes": Effects.of(*_DESTRUCTION)},
        drawn=Drawn(7, "wiped disks", options="rejoin=yes"),
    ),
    Kind(
        "disk",
        "a host's disk fails temporarily, as the option how says; its data stays",
        "repairs the disk, and restarts a node that the fault has stopped",
        "a test file's write and fsync show this failure, and succeed after the healing",
        "disk:leader,how=full",
        target="one",
        options=(
            Option(
                "how",
                f"{', '.join(TROUBLES)}; by default {DEFAULT_TROUBLE.value}",
                "disk:leader,how=fail-syncs",
            ),
            Option("delay", "added to each fsync of a slow disk; by default 200ms", "disk:master,how=slow,delay=1s"),
        ),
        waits=True,
        effects=Effects.of(Effect.FAILS_DISK, *_DISK_NEEDS),
        effects_with={
            "how=slow": Effects.of(Effect.SLOWS_DISK, *_DISK_NEEDS),
            "how=full-no-fuse": Effects.of(Effect.FAILS_DISK, *_FILLING_NEEDS),
        },
        drawn=Drawn(6, "failing disks"),
    ),
    Kind(
        "corrupt",
        "one bit of a message flips in what the node has synced",
        "restores the bit, and restarts a node that the fault has stopped",
        "the byte reads back changed, and unchanged after the healing",
        "corrupt:leader",
        target="one",
        waits=True,
        grave=True,
        effects=Effects.of(Effect.CORRUPTS_STORE),
        drawn=Drawn(4, "flipped bits", with_restarts=True),
    ),
    Kind(
        "clock",
        "the host's wall clock is wrong, while monotonic time goes on as before",
        "corrects the clock",
        "a program on the host reads the shifted time, and the correct one after the healing",
        "clock:leader,step=60s",
        target="one",
        options=(
            Option("step", "it jumps ahead or back by this time; 60s without any option", "clock:leader,step=-30s"),
            Option("drift", "it runs fast or slow by this share", "clock:follower,drift=10%"),
            Option("skew", "it runs 10% fast until it is ahead by this time", "clock:all,skew=2s"),
        ),
        waits=True,
        effects=Effects.of(Effect.SHIFTS_CLOCK, Need.OWN_CLOCK, Need.RUNNING_TARGET),
    ),
    Kind(
        "starve",
        "the node's CPU time or memory is limited",
        "lifts the limits, and restarts the node if it ran out of memory",
        "the node and a busy loop together stay within the limit; the kernel reports no limit afterwards",
        "starve:leader,cpu=10%",
        target="one",
        options=(
            Option("cpu", "share of one CPU; 10% without any option", "starve:all,cpu=5%"),
            Option(
                "memory",
                "the memory limit; a node that already uses more can hardly grow",
                "starve:follower,memory=256MB",
            ),
        ),
        waits=True,
        effects=Effects.of(Effect.LIMITS_RESOURCES, Need.RESOURCE_LIMITS, Need.RUNNING_TARGET),
    ),
    Kind(
        "pause",
        "SIGSTOP suspends the process: its sockets stay open and nothing is answered",
        "resumes it",
        "the kernel says that every thread is frozen",
        "pause:leader",
        target="one",
        options=_window_options("pause:leader", "they pass again once it is suspended"),
        waits=True,
        effects=Effects.of(Effect.FREEZES_PROCESS, Need.RUNNING_TARGET),
        drawn=Drawn(5, "pauses", weight=2),
    ),
    Kind(
        "partition",
        "packets between hosts are lost, in the shape that is named",
        "lets packets pass again",
        "every ordered pair of hosts, probed",
        "partition:halves",
        options=(
            Option("clients", "the side of clients and proxies", "partition:isolate-leader,clients=split"),
            Option("namesrvs", "the side of the name servers", "partition:isolate-leader,namesrvs=free"),
        ),
        waits=True,
        effects=Effects.of(Effect.CUTS_NETWORK),
        drawn=Drawn(3, "partitions", weight=3),
    ),
    Kind(
        "blackhole",
        "all packets from and to a host are lost; its process keeps running",
        "lets packets pass again",
        "every ordered pair of hosts, probed",
        "blackhole:leader",
        target="leader",
        waits=True,
        effects=Effects.of(Effect.CUTS_NETWORK),
    ),
    Kind(
        "line",
        "a host's network link delays packets; options add loss, duplicates, reordering or a bandwidth limit",
        "restores the link",
        "probes over the degraded links, and over others that must be unimpaired",
        "line:leader,delay=40ms",
        target="leader",
        options=(
            Option("delay", "delay of each packet, each way; 100ms without any option", "line:leader,delay=40ms"),
            Option("jitter", "the delay varies by this time around `delay`", "line:leader,delay=40ms,jitter=10ms"),
            Option("loss", "share of the packets that are lost", "line:leader,loss=30%"),
            Option("duplicate", "share of the packets that arrive twice", "line:leader,duplicate=5%"),
            Option(
                "reorder",
                "share of the packets that are not delayed, and so overtake others",
                "line:leader,delay=10ms,reorder=25%",
            ),
            Option("rate", "bandwidth from host to host, in Mbit/s", "line:leader,rate=10mbit"),
            Option(
                "to",
                "the hosts at the other end of the links; by default all others",
                "line:leader,to=follower,loss=30%",
            ),
            Option("way", "out: only packets from the target; in: only those to it", "line:leader,way=out,loss=30%"),
        ),
        waits=True,
        effects=Effects.of(Effect.DEGRADES_NETWORK, Need.SLOW_LINKS),
        drawn=Drawn(8, "slow links", with_restarts=True),
    ),
    Kind(
        "block",
        "the targets cannot reach one TCP port of each other; all other packets pass",
        "lets those packets pass again",
        "attempts to connect get no answer, while datagrams pass between the same hosts",
        "block:brokers,port=9092",
        target="brokers",
        options=(Option("port", "the port; it must be named", "block:brokers,port=9092"),),
        effects=Effects.of(Effect.DEGRADES_NETWORK, Need.PORT_FILTER),
    ),
    Kind(
        "hold",
        "the targets' open connections deliver nothing, and new ones work",
        "delivers what they hold: a request that its client has given up arrives after the retry",
        "bytes of a closed connection arrive after those of a newer one; if no client has given up a request, the hold "
        "has tested nothing",
        "hold:clients",
        target="clients",
        options=(Option("to", "the hosts at the other end; by default all others", "hold:leader,to=followers"),),
        effects=Effects.of(Effect.DEGRADES_NETWORK),
        drawn=Drawn(10, "held connections", joins_every=3),
    ),
    Kind(
        "unplug",
        "the network interface that a host uses is unplugged, and its second one takes over (cluster.lines = 2)",
        "plugs it in again",
        "the host sees no carrier on the interface, and packets between every ordered pair of hosts still pass",
        "unplug:leader",
        target="leader",
        waits=True,
        effects=Effects.of(Effect.CUTS_REDUNDANT_LINK, Need.SECOND_LINK),
    ),
    Kind(
        "roll",
        "the targets are stopped with SIGTERM, or with their vendor's signal for planned restarts, "
        "and started again, one after the other and as an operator would: other "
        "roles before brokers, leaders last and after a handover, each when all replicas have caught up. A node that "
        "does not come back stops the roll. The load goes on until the roll is over. The nodes of cluster.ephemeral "
        "return empty, and their steps are recorded with store=ephemeral",
        "",
        "each node's process is gone and then another one answers, which reports the new version and settings",
        "roll:cluster",
        target="cluster",
        options=(
            Option(
                "version",
                "the nodes start with this version. In a compose file it is the tag or the name of an image for the "
                "brokers, or original; as in an engine, a container with another image keeps only its volumes",
                "roll:cluster,version=9.1.0",
            ),
            Option("set", "the nodes start with these settings, joined by +", "roll:brokers,set=appendfsync=always"),
            Option(
                "wait",
                "port: as in a Kubernetes rollout with a TCP probe, the nodes go from the last to the first, without a "
                "handover, each as soon as the port of the one before is open; by default caught-up",
                "roll:brokers,wait=port",
            ),
            Option(
                "down",
                "how long each node stays down; by default 1s, or the time of 30 sends if that is longer",
                "roll:brokers,down=5s",
            ),
            Option("settle", "with wait=port: replicas get up to this long to catch up", "roll,wait=port,settle=5s"),
            Option("grace", "a node that has not ended after this time gets SIGKILL", "roll:cluster,grace=10s"),
            Option("stop", "all: every target is stopped before the first starts again", "roll:cluster,stop=all"),
            Option("start", "ordered: each when the port of the one before is open", "roll,stop=all,start=ordered"),
        ),
        effects=Effects.of(Effect.RESTARTS_PROCESS, Need.RUNNING_TARGET, permanent=True),
        effects_with={EPHEMERAL_STEP: Effects.of(Effect.RESTARTS_PROCESS, Effect.LOSES_STORE, Need.RUNNING_TARGET)},
        drawn=Drawn(11, "rolls", joins_every=4),
    ),
    Kind(
        "finalize",
        "the last step of an upgrade, which rules out a rollback: Kafka raises its features, and RabbitMQ enables all "
        "stable feature flags",
        "",
        "every broker reports the new levels",
        "finalize",
        target="brokers",
        effects=Effects.of(Effect.FINALIZES_UPGRADE, Need.FINAL_STEP, Need.RUNNING_TARGET, permanent=True),
    ),
    Kind(
        "promote",
        "a slave becomes the master of its group, as an operator would do it (mode master-slave)",
        "",
        "it reports itself master, with a newer epoch",
        "promote:broker-a/slave",
        target="slave",
        effects=Effects.of(Effect.PROMOTES, Need.PROMOTION, permanent=True),
    ),
    Kind(
        "transfer",
        "the leader is asked to hand over to the target, in every partition that the target replicates. On Kafka the "
        "target becomes the preferred replica, and a preferred election follows",
        "",
        "the target leads a newer term",
        "transfer:follower",
        target="follower",
        elected=True,
        effects=Effects.of(Effect.TRANSFERS_LEADERSHIP, Need.HAND_OVER, Need.RUNNING_TARGET, permanent=True),
        drawn=Drawn(9, "transfers of the leadership", with_restarts=True),
    ),
    Kind(
        "add",
        "an empty spare node becomes a learner, then a voter, of the group that is named. On NATS, RabbitMQ and Kafka "
        "it joins the cluster and gets a further replica of the stream, the queue or every partition",
        "",
        "a majority reports it as committed, and no member that answers reports otherwise",
        "add:broker-a",
        options=(Option("back", "yes: the healing removes it again", "add:broker-a,back=yes"),),
        elected=True,
        effects=Effects.of(*_ADDITION, permanent=True),
        effects_with={"back=yes": Effects.of(*_ADDITION)},
    ),
    Kind(
        "remove",
        "a voter leaves its group and is stopped a moment later. No other node gets its replicas, so add one first",
        "",
        "a majority reports it as committed, and no member that answers reports otherwise",
        "remove:follower",
        target="follower",
        options=(
            Option("back", "yes: the healing adds it again, with its disk", "remove:follower,back=yes"),
            Option("stop", "no: its process runs on and must not disturb the group", "remove:follower,stop=no"),
            Option(
                "by",
                "elected: asks the next leader as soon as it has won, before it can have committed anything; if it "
                "refuses, whoever leads later",
                "remove:follower,by=elected",
            ),
        ),
        elected=True,
        grave=True,
        effects=Effects.of(*_REMOVAL, permanent=True),
        effects_with={"back=yes": Effects.of(*_REMOVAL)},
    ),
    Kind(
        "add-group",
        "RocketMQ: the topic is created on a further group of brokers, and the clients follow the routes. That group "
        "is one of cluster.groups, and runs without the topic until then",
        "",
        "every name server that answers lists the group as writable",
        "add-group:broker-b",
        target="broker-b",
        effects=Effects.of(Effect.ADDS_GROUP, Need.BROKER_GROUPS, permanent=True),
    ),
    Kind(
        "remove-group",
        "RocketMQ: a group of brokers loses its write permission, and is stopped when its messages are consumed. After "
        "the load it is started again to be read",
        "",
        "the name servers list the group as read-only, and then not at all",
        "remove-group:broker-b",
        target="broker-b",
        grave=True,
        effects=Effects.of(Effect.REMOVES_GROUP, Need.BROKER_GROUPS, permanent=True),
    ),
    Kind(
        ALTER,
        "an operator changes a topic, as the word behind the colon says. limit: a limit gets a value that removes "
        "nothing; replicas: every broker gets a replica; partitions: a further partition, to which the lab sends "
        "nothing; create-topic and delete-topic: another topic is created or deleted",
        "",
        "the brokers report the change; if a node ends or another fault is active before that, the outcome is recorded "
        "as unknown",
        "alter:limit",
        target=TopicChange.LIMIT.value,
        effects=Effects.of(Effect.ALTERS_TOPIC, permanent=True),
        effects_by_word={
            TopicChange.REPLICAS: Effects.of(Effect.ALTERS_TOPIC, Effect.ADDS_MEMBER, permanent=True),
            TopicChange.PARTITIONS: Effects.of(Effect.ALTERS_TOPIC, Effect.ADDS_PARTITIONS, permanent=True),
        },
    ),
    Kind(
        "idle",
        "the lab's producers send nothing, and its consumers go on; at 0s, the topic stays empty",
        "lets them send again",
        "every client host confirms it",
        "idle",
        effects=Effects.of(Effect.STOPS_LOAD),
    ),
    Kind(
        "command",
        "an operator's program runs once on one of the hosts; a plan names it with the key run of [[fault]]",
        "",
        "it ends in time, with the expected exit code",
        "command:leader",
        effects=Effects.of(Effect.RUNS_COMMAND, Need.REAL_HOSTS, permanent=True),
    ),
)
"""All kinds of faults."""

BY_WORD: Final = {kind.word: kind for kind in KINDS}

DRAWN: Final[Mapping[str, Drawn]] = dict(
    sorted(((kind.word, kind.drawn) for kind in KINDS if kind.drawn), key=lambda pair: pair[1].turn)
)
"""The kinds that a search draws if the plan names no faults, in their order."""

EVERY_KIND: Final = (
    Option("when", "waits for a moment, and chooses the targets then", "partition:halves,when=elected"),
    Option("of", "only the moments of these nodes count", "kill:leader,when=catching-up,of=broker-a-1"),
    Option("within", "waits so long for the moment of `when`; by default 20s", "kill:that-node,when=behind,within=60s"),
    Option("after", "strikes so long after that moment", "kill:elected,after=200ms"),
    Option(
        "nth",
        "which of a node's matching file operations is the moment, by default 1; new: the first one of a kind at which "
        "no node has crashed yet",
        "kill,when=file:sync:*,nth=100",
    ),
)
"""Options of every kind."""

MOMENTS: Final = {
    Moment.ELECTED.value: "a node has won an election",
    Moment.VOTER.value: "a node has given its vote to another (brokerlab's own DLedger nodes only)",
    Lag.BEHIND.value: "a replica, running or not, holds less than its leader held a second ago",
    Lag.CATCHING_UP.value: "a replica that was behind has gained, and has not reached its leader yet",
    "log:PATTERN": (
        "a node logs a line that contains this; `*` stands for any characters, a vertical bar separates alternatives, "
        "and a comma ends the pattern"
    ),
    "file:CALL:PATTERN": (
        f"kill and power only: a node is about to change a file of its store, and is held until the fault has struck; "
        f"CALL is one of {', '.join(FileCall)}, and in the pattern `#` stands for a number"
    ),
}
"""The moments that a fault can wait for, as the option `when` names them."""


def kind_of(text: str) -> str:
    """The word that a spec begins with; options may follow it at once (``add,back=yes``)."""
    return text.strip().split(":")[0].split(",")[0]


def target_of(text: str) -> str:
    """Return the target that a spec names behind its kind; empty if it names none."""
    return text.split(",")[0].partition(":")[2].strip()


def kinds_with(*members: Effect | Need) -> tuple[str, ...]:
    """Return the kinds that have one of these effects or needs when they are written without options."""
    return tuple(kind.word for kind in KINDS if kind.effects.has(*members))


def effects_of(text: str) -> Effects:
    """Return the declared effects of a fault as a plan writes it, such as ``disk:leader,how=slow`` or ``partition``.

    Nothing is refused, so that a plan can be asked before it is checked. An unknown kind has no effects.
    """
    kind = BY_WORD.get(kind_of(text))
    if kind is None:
        return Effects()
    options = {key: value for key, _, value in (part.strip().partition("=") for part in text.split(",")[1:])}
    usual = kind.effects_by_word.get(target_of(text), kind.effects)
    written = (word for key, value in options.items() for word in (f"{key}={value}", key))
    effects = next((kind.effects_with[word] for word in written if word in kind.effects_with), usual)
    if calls := calls_in(options.get("when", "")):
        needs = {Need.WATCHED_FILES, Need.WATCHED_WRITES} if calls & WRITES else {Need.WATCHED_FILES}
        return replace(effects, needs=effects.needs | needs)
    return effects
