"""A Raft leader's record of how far one follower has replicated the log. Pure."""

from dataclasses import dataclass
from enum import StrEnum

__all__ = ["Progress", "ProgressState"]


class ProgressState(StrEnum):
    """What a leader sends to a follower. PROBE: empty Appends that find where the logs agree. REPLICATE: records,
    several batches in flight. SNAPSHOT: a snapshot, since the leader has deleted the records that the follower
    needs."""

    PROBE = "probe"
    REPLICATE = "replicate"
    SNAPSHOT = "reseed"


@dataclass(slots=True)
class Progress:
    """match: match index, up to where the follower's log is durable and equal to the leader's. next: next index, from
    where bytes are sent next.

    heard: when it last answered in this term. progressed_at: when match or state last changed, or bytes were first sent
    after everything was acknowledged: the clock by which lost messages are noticed. backoff doubles with every
    fruitless repetition, so a slow disk is not flooded.
    """

    next: int
    heard: float
    progressed_at: float
    match: int = 0
    state: ProgressState = ProgressState.PROBE
    reading: bool = False
    backoff: int = 1
    joined: bool = False
    """It said last that it has joined: unlike an empty disk, or one that installs a snapshot, it votes for anybody."""
    leaving_until: float | None = None
    """Set for a member that was removed: until when it still gets the log, infinity before the removal is committed."""

    @property
    def in_flight(self) -> int:
        """Bytes sent and not acknowledged as durable."""
        return max(0, self.next - self.match)

    def probe(self, position: int, now: float) -> None:
        """Ask whether the logs agree at `position`."""
        self.state = ProgressState.PROBE
        self.next = position
        self.progressed_at = now

    def replicate(self, position: int, now: float) -> None:
        """They agree up to `position`: pipeline from there."""
        self.state = ProgressState.REPLICATE
        self.next = max(position, self.match)
        self.progressed_at = now
