"""Defines all failure scenarios of `lab audit` and `lab assess`, such as a killed leader, in the order of the output.

Each is an `Event`.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Final

from lab.advice.events import evidence, notes, promises
from lab.advice.events.consumer_absence import CONSUMER_AWAY
from lab.advice.events.event import Event, Operator, Victim
from lab.advice.events.frozen_consumer import PAUSE_CONSUMER
from lab.advice.events.planned_restarts import RESTART_ALL, as_rolled_out
from lab.advice.events.returning_leader import OLD_MASTER_RETURNS
from lab.advice.events.user_topic import Subject
from lab.advice.events.zone_loss import LOSE_ZONE
from lab.advice.findings.forecast import Failure
from lab.apps.fault_steps import faults
from lab.apps.fault_steps.target import Target
from lab.plan.topology import NAMESRV

Upgrade = tuple[str, str]
"""The present version and the next one."""
_OF_ROLL: Final = (Failure.BROKER_DOWN, Failure.PROCESS_ENDS, Failure.REPLACEMENT)


@dataclass(frozen=True, slots=True)
class Family:
    """Events that follow from the cluster or from an option. `name` and `help` stand for all of them in the help."""

    name: str
    help: str
    events: Callable[[Family, Target, Upgrade | None], Iterator[Event]]


def _of_roles(family: Family, target: Target, _: Upgrade | None) -> Iterator[Event]:
    for role in target.topology.further_roles:
        if role == target.topology.hosted_role:
            yield _of_hosted_role(family, role)
            continue
        noun = "name server" if role == NAMESRV else role
        article = "An" if noun[0] in "aeiou" else "A"
        yield Event(
            name=f"kill-{role}",
            fails_audit=True,
            role=role,
            title=f"{'The leading' if role in target.led_roles else article} {noun} is killed",
            help=family.help,
            faults=partial(faults.killed_node, role),
            promise=promises.always(f"No {noun} holds a message."),
            evidence=(evidence.queue_had_messages,),
            operator=Operator.WAITS,
            may_share_cluster=True,
        )


def _of_hosted_role(family: Family, role: str) -> Event:
    """Return the event that kills the active node of a role which the brokers fill themselves.

    The node is also a broker, and may lead partitions.
    """
    return Event(
        name=f"kill-{role}",
        fails_audit=True,
        failures=(Failure.BROKER_DOWN, Failure.PROCESS_ENDS),
        title=f"The active {role} is killed",
        help=family.help,
        faults=partial(faults.killed_host, role),
        promise=promises.on_one_node(faults.KILL),
        evidence=_OF_FAILOVER,
        operator=Operator.WAITS,
        may_share_cluster=True,
    )


def _of_upgrade(family: Family, _: Target, upgrade: Upgrade | None, *, goes_back: bool = False) -> Iterator[Event]:
    if upgrade is None:
        return
    first, version = upgrade
    forward = f"The nodes are upgraded to {version}, one after the other"
    yield Event(
        name=family.name,
        failures=_OF_ROLL,
        title=f"After that upgrade the nodes go back to {first}" if goes_back else forward,
        help=family.help,
        faults=partial(faults.upgrade, version, first if goes_back else ""),
        fit=as_rolled_out,
        promise=promises.on_all_nodes(faults.ROLL),
        evidence=(evidence.queue_had_messages,),
        operator=Operator.WAITS,
    )


_OF_FAILOVER: Final = (evidence.leader_was_missed, evidence.queue_had_messages)

CATALOGUE: Final[tuple[Event | Family, ...]] = (
    Event(
        name="kill-leader",
        fails_audit=True,
        failures=(Failure.BROKER_DOWN, Failure.PROCESS_ENDS),
        title="The leader is killed",
        help="the leader gets SIGKILL",
        faults=faults.on_leader(faults.KILL),
        promise=promises.on_one_node(faults.KILL),
        evidence=_OF_FAILOVER,
        operator=Operator.PROMOTES,
        may_share_cluster=True,
    ),
    Event(
        name="bounce-leader",
        fails_audit=True,
        gates_only_loss=True,
        failures=(Failure.QUICK_RESTART, Failure.PROCESS_ENDS),
        title="The leader crashes and is restarted at once",
        help="the leader gets SIGKILL, and is started again before any failover, under at least 100 sends a second; "
        "first the lab waits for a checkpoint, if one is due within a minute",
        details="""
            The leader is started again after 0.3 s, about as soon as systemd or Docker would. The row is undecided if
            another node takes over.

            With Raft and Kafka every crash causes an election, so there the restart only has to come before a new
            leader is reported.
        """,
        awaits_checkpoint=True,
        least_load=faults.RESTART_LOAD,
        faults=faults.quick_restart,
        promise=promises.with_quick_restart,
        notes=notes.of_quick_restart,
        evidence=(evidence.restart_came_first, evidence.queue_had_messages),
        operator=Operator.WAITS,
    ),
    Event(
        name="pause-leader",
        fails_audit=True,
        failures=(Failure.BROKER_DOWN, Failure.FROZEN),
        title="The leader freezes",
        help="the leader freezes",
        faults=faults.on_leader(faults.PAUSE, is_silent=True),
        promise=promises.on_one_node(faults.PAUSE),
        evidence=_OF_FAILOVER,
        operator=Operator.PROMOTES,
        may_share_cluster=True,
    ),
    Event(
        name="pause-follower",
        fails_audit=True,
        gates_only_loss=True,
        failures=(Failure.BROKER_DOWN, Failure.FOLLOWER_DOWN, Failure.FROZEN),
        title="A follower freezes",
        help="a node that does not lead freezes, preferably the consumers' coordinator",
        details="""
            The freeze lasts until clients are served without the node, and the leader's timeout for followers has run
            out.

            For Kafka and NATS, the row says whether the node was the consumers' coordinator. If every broker leads a
            partition, a leader has to be paused.
        """,
        faults=faults.frozen_follower,
        promise=promises.on_follower(faults.PAUSE),
        notes=notes.of_frozen_follower,
        evidence=(evidence.follower_missed_sends, evidence.queue_had_messages),
        operator=Operator.WAITS,
        may_share_cluster=True,
    ),
    Event(
        name="isolate-leader",
        fails_audit=True,
        failures=(Failure.BROKER_DOWN, Failure.LEADER_ALONE),
        title="The leader is cut off from the other nodes",
        help="the leader is cut off from the other nodes, and clients still reach it",
        setup_notes=notes.of_isolation,
        faults=faults.isolation,
        promise=promises.on_one_node(faults.ISOLATION),
        evidence=_OF_FAILOVER,
        operator=Operator.PROMOTES,
    ),
    Event(
        name="power-leader",
        fails_audit=True,
        needs_root=True,
        failures=(Failure.BROKER_DOWN, Failure.PROCESS_ENDS, Failure.REBOOT),
        title="The leader loses power",
        help="the leader loses power",
        faults=faults.on_leader(faults.POWER),
        promise=promises.on_one_node(faults.POWER),
        evidence=_OF_FAILOVER,
        operator=Operator.PROMOTES,
        may_share_cluster=True,
    ),
    Event(
        name="power-all",
        needs_root=True,
        failures=(Failure.ALL_DOWN, Failure.PROCESS_ENDS, Failure.REBOOT),
        title="All brokers lose power at once",
        help="all brokers lose power at once",
        faults=faults.power_cut_of_all,
        promise=promises.on_all_nodes(faults.POWER),
        evidence=(evidence.queue_had_messages,),
        operator=Operator.WAITS,
        victim=Victim.ALL_BROKERS,
    ),
    LOSE_ZONE,
    Event(
        name="destroy-leader",
        failures=(Failure.BROKER_DOWN, Failure.DISK_LOST),
        title="The leader loses its disk",
        help="the leader loses its disk, and returns empty",
        faults=faults.on_leader(faults.DESTRUCTION),
        promise=promises.on_one_node(faults.DESTRUCTION),
        evidence=_OF_FAILOVER,
        operator=Operator.PROMOTES,
        may_share_cluster=True,
    ),
    Event(
        name="disk-full",
        needs_root=True,
        failures=(Failure.BROKER_DOWN, Failure.DISK_FULL),
        title="The leader's disk is full",
        help="the leader's disk is full until it has needed space, under at least 50 sends a second",
        details="""
            The lab fills a real ext4 without FUSE, and waits up to 90 s for sends to stop or for a new leader.

            The fault also counts as effective if each queue accepts 256 more messages while the leader logs a lack of
            space.

            If Valkey has no append-only file, the lab triggers a snapshot.
        """,
        least_group_rate=50,  # a small index must need a new block before the broker's periodic check of its disk
        may_hang_leader=True,
        notes=notes.of_full_disk,
        faults=faults.full_disk,
        promise=promises.on_one_node(faults.FULL_DISK),
        evidence=(evidence.room_was_needed, evidence.queue_had_messages),
        operator=Operator.WAITS,
    ),
    Event(
        name="slow-disk",
        gates_only_loss=True,
        needs_root=True,
        failures=(Failure.DISK_SLOW,),
        title="The leader's disk is slow",
        help="each fsync of the leader takes a second, and the node stays alive",
        details="""
            The fault lasts ten seconds from the leader's first write or fsync, and the row is undecided if there is
            none. If Valkey has no append-only file, the lab triggers a snapshot.

            Writes to the page cache stay fast. The row gives the number of slow fsyncs and the remaining throughput.
        """,
        faults=faults.slow_disk,
        promise=promises.on_one_node(faults.SLOW_DISK),
        notes=notes.of_slow_disk,
        evidence=(evidence.disk_was_used, evidence.queue_had_messages),
        operator=Operator.WAITS,
        may_share_cluster=True,
    ),
    Event(
        name="late-requests",
        title="Requests arrive after their clients have given up",
        help="the clients' connections are held until they have given up, and then deliver their requests",
        faults=faults.late_requests,
        promise=promises.always("A late request must not change what was acknowledged since."),
        evidence=(evidence.queue_had_messages,),
        operator=Operator.WAITS,
        may_share_cluster=True,
    ),
    Event(
        name="kill-consumer",
        fails_audit=True,
        failures=(Failure.CONSUMER_DOWN,),
        title="A consumer is killed at work",
        help="a consumer is killed while it works off a backlog",
        details="""
            The event has a single consumer, and so at most 100 sends a second.
        """,
        faults=faults.killed_consumer,
        promise=promises.with_late_acknowledgement,
        evidence=(evidence.consumer_held_messages,),
        operator=Operator.WAITS,
        victim=Victim.CONSUMER,
        preparations=(faults.BACKLOG,),
        load={"consumers": 1},
        repeats=3,  # about one kill in five falls between two batches
    ),
    PAUSE_CONSUMER,
    CONSUMER_AWAY,
    Family(
        "kill-ROLE",
        "of each further role the leader, or else one node, is killed: controller, zookeeper, sentinel, namesrv, …",
        _of_roles,
    ),
    Event(
        name="lag-then-lose-leader",
        failures=(Failure.BROKER_DOWN, Failure.DISK_LOST, Failure.LEADER_ALONE, Failure.SECOND_FAILURE),
        title="Followers fall behind and then the leader is lost",
        help="the followers fall behind, and then the leader loses its disk; where a majority must confirm, one "
        "follower falls behind",
        faults=faults.lag_then_loss,
        promise=promises.with_lagging_followers,
        evidence=(evidence.followers_lagged, *_OF_FAILOVER),
        operator=Operator.PROMOTES,
        preparations=(faults.LAG,),
    ),
    OLD_MASTER_RETURNS,
    Event(
        name="restart",
        failures=_OF_ROLL,
        title="All nodes are restarted, one after the other",
        help="all nodes are restarted in turn, the leaders last; a pod with ephemeral storage returns empty",
        details="""
            Each node gets a plain SIGTERM. The lab first transfers the leadership, or uses NATS' lame duck mode, only
            if the pods have a `preStop` hook that does more than sleep, as those of RabbitMQ's operator do.

            The pod settings of the brokers apply to all roles, and also to the events `upgrade` and `rollback`.

            A node gets SIGKILL after `terminationGracePeriodSeconds` or `stop_grace_period`, and after two minutes at
            the latest.

            The next node is stopped as soon as the port is open, without a handover, if the pods have no readiness
            probe or one that says no more than that: a probe of the clients' port, Valkey's `ping`, RabbitMQ's
            `check_running`, or NATS' `js-server-only`.

            With `initialDelaySeconds` or `minReadySeconds`, the lab then waits up to that much longer for the replicas.

            With NATS' plain `/healthz`, it waits for the replicas. It also does so with any other probe, an operator, a
            `preStop` hook or `OnDelete`, and then says that your rollout may not.
        """,
        faults=faults.rolling_restart,
        fit=as_rolled_out,
        promise=promises.on_all_nodes(faults.ROLL),
        evidence=(evidence.queue_had_messages,),
        operator=Operator.WAITS,
    ),
    RESTART_ALL,
    Family("upgrade", "with --upgrade-to: a rolling restart with that version, and a failover", _of_upgrade),
    Family("rollback", "that upgrade, and then a rollback", partial(_of_upgrade, goes_back=True)),
)
EVENTS: Final = tuple(entry for entry in CATALOGUE if isinstance(entry, Event))
"""The events that every cluster is given."""


def events_of(target: Target, upgrade: Upgrade | None = None, subject: Subject | None = None) -> tuple[Event, ...]:
    """Return all events for a cluster, fitted to what the `subject` tells of the user's files.

    A role such as "consumer" gets none if a common event has its name.
    """
    common_names = {event.name for event in EVENTS}
    events: list[Event] = []
    for entry in CATALOGUE:
        if isinstance(entry, Event):
            events.append(entry)
        else:
            events += (event for event in entry.events(entry, target, upgrade) if event.name not in common_names)
    return tuple(event.fit(event, subject) if event.fit and subject else event for event in events)
