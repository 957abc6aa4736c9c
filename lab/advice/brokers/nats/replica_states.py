"""Reads the members and the health of each NATS Raft group, of a stream or the metadata, from a saved /jsz page."""

from collections.abc import Iterator
from typing import Any, Final

from lab.plan.settings.deployment import Outage
from lab.plan.settings.formats.text_files import Place, places_text
from lab.systems.nats.units import SECOND

SILENCE_MAX: Final = 10 * SECOND
"""A busy follower is often not current. One that its leader has not heard for so long is away."""


def members_of(group: dict[str, Any], reporter: str) -> tuple[str, ...]:
    """Return the names of the members. A server leaves itself out of the list; its name is empty if unknown."""
    names = (group.get("leader"), reporter, *(peer.get("name") for peer in _peers(group)))
    return tuple(dict.fromkeys(str(name) for name in names if name))


def outages_of(group: dict[str, Any], reporter: str, size: object, place: Place, stream: str = "") -> Iterator[Outage]:
    """Yield what a group of this size lacks. Only its leader knows whether followers are current."""
    peers = _peers(group)
    title = f"the stream {stream}" if stream else "the metadata"
    is_leader = bool(reporter) and group.get("leader") == reporter
    if peers and not group.get("leader"):
        yield Outage(f"{title} has no leader", place, stream)
    away = [peer for peer in peers if peer.get("offline") is True or (is_leader and _is_silent(peer))]
    if away:
        names = places_text(sorted(str(peer.get("name")) for peer in away))
        yield Outage(f"not all replicas of {title} are online ({names})", place, stream)
    if is_leader and stream and isinstance(size, int) and 0 < len(peers) < size - 1:
        yield Outage(f"{title} has {len(peers) + 1} of its {size} replicas", place, stream)


def _peers(group: dict[str, Any]) -> list[dict[str, Any]]:
    peers = group.get("replicas")
    return [peer for peer in peers if isinstance(peer, dict)] if isinstance(peers, list) else []


def _is_silent(peer: dict[str, Any]) -> bool:
    silence = peer.get("active")
    return peer.get("current") is False and isinstance(silence, int) and silence > SILENCE_MAX
