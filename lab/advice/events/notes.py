"""Words the notes under a failure scenario's result in `lab assess`, such as how soon a killed leader was back."""

from collections.abc import Callable, Iterator

from checkers.declarations.claims import Claims
from checkers.text.formatting import many
from lab.advice.events.observed import DiskRequests, ObservedFault
from lab.apps.fault_steps.target import Target

Notes = Callable[[ObservedFault, Claims], Iterator[str]]


def of_quick_restart(fault: ObservedFault, claims: Claims) -> Iterator[str]:
    """Yield how soon the leader was back, and who led then."""
    restarted = f"The lab started the leader again after {fault.lasted_s:.1f} s"
    if fault.failover_s is None:
        yield f"{restarted}, and no other node took over."
        if claims.fails_over and not claims.written and not claims.restart_forces_election:
            yield "A supervisor that delays the restart until after the failover makes this event a `kill-leader`."
    elif claims.restart_forces_election:
        yield f"{restarted}. In this system every crash of a leader causes an election, which another node won."


def of_isolation(target: Target) -> Iterator[str]:
    """Yield whom the cut has separated, since the partition matrix has another cut with the event's name."""
    clients = "half of the clients" if target.claims.may_split else "the clients"
    yield (
        f"The leader was cut off from all other nodes, and {clients} still reached it. The nearest cut of `lab run "
        "partitions` is `split-clients`; its `isolate-leader` also cuts all clients off."
    )


def of_frozen_follower(fault: ObservedFault, _: Claims) -> Iterator[str]:
    """Yield what else the frozen node was."""
    if set(fault.coordinators) & set(fault.targets):
        yield "The frozen node was the consumers' coordinator."
    elif fault.coordinators:
        yield "The consumers' coordinator was a leader, so another node was frozen."
    if fault.failover_s is not None:
        yield "Every replica led some partition, so the frozen one did, too."


def of_slow_disk(fault: ObservedFault, _: Claims) -> Iterator[str]:
    """Yield how the leader has used its disk, and the throughput, since slow sends are no downtime."""
    disk = fault.reaction.disk
    yield from _checkpoint(disk)
    if disk.fsyncs:
        yield f"The leader made {many(disk.writes, 'write')} and {many(disk.fsyncs, 'slow fsync')}."
    elif disk.writes:
        yield (
            f"The leader made {many(disk.writes, 'write')} to the page cache and no fsync, so it never waited for the "
            "disk. A later fsync or a full page cache may still stall it."
        )
    if fault.sends is not None and fault.lasted_s > 0:
        yield f"Meanwhile the cluster acknowledged {fault.sends.acknowledged / fault.lasted_s:.0f} sends a second."


def of_full_disk(fault: ObservedFault, _: Claims) -> Iterator[str]:
    """Yield which disk was full, and how the leader came to need room."""
    disk = fault.reaction.disk
    if disk.file_system:
        yield f"The disk was a real {disk.file_system} without FUSE, which also refuses writes to mapped files."
    yield from _checkpoint(disk)
    if disk.served_without_room and disk.file_system:
        yield "The leader went on acknowledging, although it had logged that it lacks space."
    elif disk.served_without_room:
        yield f"The leader went on acknowledging, although its disk had refused {many(disk.no_space, 'request')}."


def _checkpoint(disk: DiskRequests) -> Iterator[str]:
    if disk.checkpoint:
        yield f"The lab asked the leader for {disk.checkpoint}; yours meets the fault only when its next one is due."
