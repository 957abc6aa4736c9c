"""Parses what the servers reported during a run into typed values: status polls, elections, memberships and routes.

Every answer was true at some instant between the question and the answer. Events that cannot be read are counted and
left out, so that a check that needs them can say so; no strange value raises an exception.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import pairwise
from typing import Any, Final

from checkers.history.columns import History
from checkers.history.event import Event
from checkers.history.meta import GroupMeta

SIDE_CHANNEL: Final = "lab"
"""The `source` of questions that the lab asked through its side channel, which no fault cuts. All other questions came
from a client's host, over its network links."""

MAX_STATUS_GAP_NS: Final = 5_000_000_000
"""The longest time during the load for which a node may go unasked. A longer gap could hide what the checks look for.
"""


@dataclass(frozen=True, slots=True)
class Status:
    """One status question of the lab to a broker, and the answer. Log positions are in bytes, times in nanoseconds.

    `vote` is the node for which this one voted in `term`: "" if it voted for none, None if it does not report its vote.
    `starved` is for how long the node's process has had no CPU so far although it was ready to run; None if the lab
    does not know it. `used` is its CPU time so far, or None. `ready` says that the node has finished its start.
    """

    index: int
    node: str
    group: str
    incarnation: str | None
    asked: int
    time: int
    answered: bool
    starved: int | None = None
    role: str = ""
    serving: bool | None = None
    term: int | None = None
    leader: str | None = None
    vote: str | None = None
    begin: int | None = None
    end: int | None = None
    durable: int | None = None
    commit: int | None = None
    queues: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    ready: bool = False
    used: int | None = None
    log_bounds: tuple[int, int] | None = None  # where its log begins and ends; masters and slaves report only this
    disk_used: float | None = None  # the share of the disk that holds its store
    dropped_slaves: int = 0  # of a master: how many running slaves its controllers do not list as in sync
    dropped_nodes: tuple[str, ...] = ()  # of any leader: the replicas that are known to be out of sync
    in_sync_nodes: tuple[str, ...] = ()  # of a master: its connected slaves, except any that are out of sync

    @property
    def leads(self) -> bool:
        """Tell whether the node reported itself as the leader of a term."""
        return self.answered and self.role == "leader" and self.term is not None

    @property
    def asked_at(self) -> int:
        """When the question was sent."""
        return self.asked


@dataclass(frozen=True, slots=True)
class ElectionEvent:
    """One event about an election in a node's log. `time` is None if the log's clock cannot be related to that of the
    history."""

    index: int
    node: str
    group: str
    incarnation: str | None
    event: str
    term: int
    to: str | None
    leader: str | None
    time: int | None


@dataclass(frozen=True, slots=True)
class Membership:
    """A committed configuration of a group, and the time at which it was seen to be in force."""

    index: int
    group: str
    voters: tuple[str, ...]
    learners: tuple[str, ...]
    quorum: int
    time: int


@dataclass(frozen=True, slots=True)
class Listing:
    """The part of a route about one broker group: the nodes by broker id, and the leader's term and the number of
    queues if the answer has them."""

    brokers: Mapping[str, str]
    term: int | None
    queues: int | None

    @property
    def leader(self) -> str | None:
        """Return the node listed with broker id 0."""
        return self.brokers.get("0")


@dataclass(frozen=True, slots=True)
class Route:
    """One question for a route to a name server, and the answer. `source` is `lab` for the side channel, or the client
    host that asked."""

    index: int
    ns: str
    incarnation: str
    source: str
    asked: int
    time: int
    answered: bool
    topic: str
    groups: Mapping[str, Listing]

    @property
    def name_server(self) -> str:
        """The name server that was asked."""
        return self.ns

    @property
    def asked_at(self) -> int:
        """When the question was sent."""
        return self.asked


@dataclass(frozen=True, slots=True)
class Observed:
    """All observations of a run, ordered by the time of the answers.

    `statuses` are those of members of Raft groups, `appointed` those of masters and slaves. `unreadable` counts by
    event name the events that could not be read.
    """

    statuses: Sequence[Status] = ()
    appointed: Sequence[Status] = ()
    ballots: Sequence[ElectionEvent] = ()
    memberships: Sequence[Membership] = ()
    routes: Sequence[Route] = ()
    unreadable: Mapping[str, int] = field(default_factory=dict)

    def of_group(self, group: str) -> list[Status]:
        """Return the status polls of a group's nodes: Raft members (`statuses`), or else masters and slaves
        (`appointed`)."""
        return [status for status in self.statuses or self.appointed if status.group == group]

    @property
    def all_statuses(self) -> tuple[Status, ...]:
        """The statuses of the members of Raft groups, and those of masters and slaves (`appointed`)."""
        return (*self.statuses, *self.appointed)


def as_integer(value: Any) -> int | None:
    """Return `value` if it is an integer that fits into a column, and None for anything else."""
    return value if isinstance(value, int) and not isinstance(value, bool) and abs(value) < 2**62 else None


def parse_integer(text: str | None) -> int | None:
    """Return the number that a text of digits stands for, such as a node's incarnation; None for any other text."""
    return int(text) if text is not None and text.isascii() and text.isdigit() else None


def as_text(value: Any) -> str | None:
    """Return a string as it is and an integer as text; None for anything else."""
    if isinstance(value, str):
        return value
    number = as_integer(value)
    return None if number is None else str(number)


def _as_boolean(value: Any) -> bool | None:
    return value if isinstance(value, bool) else None


def _as_number(value: Any) -> float | None:
    return value if isinstance(value, int | float) else None


def _request_time(value: Mapping[str, Any], event: Event) -> int:
    """Return when the lab sent the request that an event answers; 0, the start of the run, if that is not recorded."""
    asked = as_integer(value.get("t_asked"))
    return 0 if asked is None else min(asked, event.time)


def _parse_queue_ranges(value: Any) -> dict[str, tuple[int, int]]:
    """Read the offset range of each queue from a value like {"q0": [0, 120]}. Malformed entries are left out."""
    if not isinstance(value, Mapping):
        return {}
    ranges: dict[str, tuple[int, int]] = {}
    for name, pair in value.items():
        if isinstance(pair, Sequence) and not isinstance(pair, str) and len(pair) == 2:
            begin = as_integer(pair[0])
            end = as_integer(pair[1])
            if begin is not None and end is not None:
                ranges[str(name)] = (begin, end)
    return ranges


def _log_bounds(value: Mapping[str, Any]) -> tuple[int, int] | None:
    """Return where a node's log begins and ends according to its status answer; None if either is missing."""
    begin = as_integer(value.get("begin", value.get("min")))
    end = as_integer(value.get("end", value.get("max")))
    return None if begin is None or end is None else (begin, end)


def _group_name(history: History, value: Mapping[str, Any]) -> str:
    """Return the group that a node's report names, or else the node's configured group, or else ""."""
    return as_text(value.get("group")) or history.meta.group_of_node(value["node"]) or ""


def _parse_vote(value: Mapping[str, Any]) -> str | None:
    """Return the node for which a node has voted: "" if it has not voted, and None if it does not report votes."""
    if "vote" not in value:
        return None
    return "" if value["vote"] is None else as_text(value["vote"])


def _is_ready(history: History, answer: Mapping[str, Any]) -> bool:
    """Tell whether a status answer shows that the node has finished its start."""
    if history.meta.abilities.ready_when_answering:
        return True
    if "ready" in answer:
        return bool(answer["ready"])
    # Older histories lack "ready". There, a node that is still replaying its log answers as a follower without a
    # leader.
    return answer["role"] != "follower" or bool(answer.get("leader"))


def _parse_status(history: History, event: Event) -> Status | None:
    """Parse a `status` event: one poll of a broker, answered or not. Return None if it lacks the node, or has an answer
    without a role."""
    value = event.value
    if not isinstance(value, Mapping) or not isinstance(value.get("node"), str):
        return None
    make_status = partial(
        Status,
        event.index,
        value["node"],
        _group_name(history, value),
        as_text(value.get("incarnation")),
        _request_time(value, event),
        event.time,
    )
    starved = as_integer(value.get("starved_ns"))  # how long the process has waited for a CPU
    used = as_integer(value.get("used_ns"))  # its CPU time
    if value.get("answered") is False:
        return make_status(answered=False, starved=starved, used=used)
    role = value.get("role")
    if not isinstance(role, str):
        return None
    return make_status(
        answered=True,
        starved=starved,
        used=used,
        role=role.lower(),
        serving=_as_boolean(value.get("serving")),
        term=as_integer(value.get("term")),
        leader=as_text(value.get("leader")),
        vote=_parse_vote(value),
        begin=as_integer(value.get("begin")),
        end=as_integer(value.get("end")),
        durable=as_integer(value.get("durable")),
        commit=as_integer(value.get("commit")),
        queues=_parse_queue_ranges(value.get("queues")),
        ready=_is_ready(history, value),
        log_bounds=_log_bounds(value),
        disk_used=_as_number(value.get("disk_used")),
        dropped_nodes=as_strings(value.get("out_of_sync")),
    )


def _parse_master_slave_status(history: History, event: Event) -> Status | None:
    """Parse the status event of a master or a slave, and translate it to Raft's words: a slave is a follower, a master
    is a leader, and the epoch is the term. Return None if the event is malformed."""
    status = _parse_status(history, event)
    if status is None or not status.answered:
        return status
    epoch = event.value.get("epoch")
    dropped = _marked_peers(event.value.get("slaves"), "dropped")
    return replace(
        status,
        role="follower" if status.role == "slave" else "leader",
        serving=event.value.get("state") == "serving",
        term=as_integer(epoch.get("number")) if isinstance(epoch, Mapping) else None,
        dropped_slaves=len(dropped),
        dropped_nodes=_nodes_at(history, dropped),
        in_sync_nodes=_nodes_at(history, _marked_peers(event.value.get("slaves"), "connected")),
    )


def _marked_peers(slaves: Any, mark: str) -> list[Any]:
    """Return the address of each slave that has this mark in a master's status; none if the list is malformed."""
    if not isinstance(slaves, Sequence):
        return []
    return [slave.get("peer") for slave in slaves if isinstance(slave, Mapping) and slave.get(mark) is True]


def _nodes_at(history: History, peers: Sequence[Any]) -> tuple[str, ...]:
    addresses = history.meta.addresses.items() if peers else ()
    return tuple(sorted({node for address, node in addresses if address.rpartition(":")[0] in peers}))


def _with_registered_slaves(statuses: Iterable[Status]) -> Iterator[Status]:
    """Yield the statuses of masters and slaves, in which only a slave that served at its last poll counts as out of
    sync. One that is starting has no id yet, so it is not found in the in-sync set even if it belongs to it."""
    is_serving: dict[str, bool | None] = {}
    for status in statuses:
        is_serving[status.node] = status.serving
        dropped = tuple(filter(is_serving.get, status.dropped_nodes))
        yield status if dropped == status.dropped_nodes else replace(status, dropped_nodes=dropped)


def _parse_election_event(history: History, event: Event) -> ElectionEvent | None:
    """Read an `election` event. Return None if it lacks the node, the term or what happened."""
    value = event.value
    if not isinstance(value, Mapping) or not isinstance(value.get("node"), str):
        return None
    term = as_integer(value.get("term"))
    event_name = value.get("event")
    if term is None or not isinstance(event_name, str):
        return None
    return ElectionEvent(
        index=event.index,
        node=value["node"],
        group=_group_name(history, value),
        incarnation=as_text(value.get("incarnation")),
        event=event_name,
        term=term,
        to=as_text(value.get("to")),
        leader=as_text(value.get("leader")),
        time=as_integer(value.get("t")),
    )


def as_strings(value: Any) -> tuple[str, ...]:
    """Return the members of a list as strings; none for anything else."""
    return tuple(map(str, value)) if isinstance(value, Sequence) and not isinstance(value, str) else ()


def _parse_membership(history: History, event: Event) -> Membership | None:
    """Read a `membership` event. Return None if it lacks the group or the voters."""
    value = event.value
    if not isinstance(value, Mapping) or not isinstance(value.get("group"), str):
        return None
    voters = as_strings(value.get("voters"))
    if not voters:
        return None
    quorum = as_integer(value.get("quorum"))
    if quorum is None:
        quorum = len(voters) // 2 + 1
    time = as_integer(value.get("t"))
    if time is None:
        time = event.time
    learners = as_strings(value.get("learners"))
    return Membership(event.index, value["group"], voters, learners, quorum, time)


def _parse_group_listing(history: History, value: Any) -> Listing | None:
    """Parse what a name server's route lists for one broker group: its brokers by id, its term and its queue count.
    Known addresses become node names. Return None if the entry is malformed."""
    if not isinstance(value, Mapping) or not isinstance(value.get("brokers"), Mapping):
        return None
    address_by_id = {
        str(broker_id): str(address) for broker_id, address in value["brokers"].items() if address is not None
    }
    brokers = {broker_id: history.meta.node_at(address) or address for broker_id, address in address_by_id.items()}
    return Listing(brokers, as_integer(value.get("term")), as_integer(value.get("queues")))


def _parse_group_listings(history: History, groups: Any) -> dict[str, Listing] | None:
    """Read all groups of a route, by name. Return None if one of them is malformed."""
    if not isinstance(groups, Mapping):
        return None
    listings = {}
    for name, value in groups.items():
        listing = _parse_group_listing(history, value)
        if listing is None:
            return None
        listings[str(name)] = listing
    return listings


def _parse_route(history: History, event: Event) -> Route | None:
    """Parse a `route` event: a name server's answer on which brokers serve a topic. Return None if the name server's
    name ("ns") is missing, or the answer is malformed."""
    value = event.value
    if not isinstance(value, Mapping) or not isinstance(value.get("ns"), str):
        return None
    answered = value.get("answered") is not False  # true if the field is absent
    listings = _parse_group_listings(history, value.get("groups", {})) if answered else {}
    if listings is None:
        return None
    incarnation = as_text(value.get("incarnation")) or ""
    source = as_text(value.get("from")) or SIDE_CHANNEL  # who asked; by default the lab itself
    topic = as_text(value.get("topic")) or ""
    asked = _request_time(value, event)
    return Route(event.index, value["ns"], incarnation, source, asked, event.time, answered, topic, listings)


class _EventReader:
    """Parses the lab's events, and counts by name those that are `unreadable`."""

    def __init__(self, history: History) -> None:
        self._history = history
        self.unreadable: dict[str, int] = {}

    def read[Kind](self, name: str, parse: Callable[[History, Event], Kind | None]) -> list[Kind]:
        """Parse the lab's events of one name. Those for which `parse` returns None are counted as unreadable."""
        observations: list[Kind] = []
        for event in self._history.lab(name):
            if isinstance(event.process, int):  # a client's own operation of that name is no observation
                continue
            observation = parse(self._history, event)
            if observation is None:
                self.unreadable[name] = self.unreadable.get(name, 0) + 1
            else:
                observations.append(observation)
        return observations


def observe(history: History) -> Observed:
    """Read what the nodes and name servers of a history reported about themselves."""
    reader = _EventReader(history)
    reports_terms = history.meta.abilities.reports_terms
    appointed = [] if reports_terms else reader.read("status", _parse_master_slave_status)
    return Observed(
        statuses=reader.read("status", _parse_status) if reports_terms else [],
        appointed=list(_with_registered_slaves(appointed)),
        ballots=reader.read("election", _parse_election_event),
        memberships=reader.read("membership", _parse_membership),
        routes=reader.read("route", _parse_route),
        unreadable=reader.unreadable,
    )


def possible_members(history: History, observed: Observed, group: str) -> set[str]:
    """Return the configured nodes of a group, and all that may have joined it later."""
    configured = history.meta.groups[group]
    members = {*configured.nodes, *configured.voters, *configured.learners}
    for change in observed.memberships:
        if change.group == group:
            members.update(change.voters)
    members.update(status.node for status in observed.all_statuses if status.group == group)
    return members


def status_gap_texts(
    history: History,
    observed: Observed,
    excluded: frozenset[str],
    begin: int,
    end: int,
    stalled_ns: Callable[[int, int], int],
) -> list[str]:
    """Return the reasons why the status polls from `begin` to `end` are insufficient evidence, such as a voter that was
    not polled for too long. The `excluded` nodes need no polls. `stalled_ns` returns the excused part of a span."""
    reasons = [] if history.meta.groups else ["the run names no broker group"]
    for name, group in sorted(history.meta.groups.items()):
        changes = [change for change in observed.memberships if change.group == name]
        problems = _reasons_group_cannot_be_judged(
            group, observed.of_group(name), changes, excluded, begin, end, stalled_ns
        )
        reasons += [f"{name}: {problem}" for problem in problems]
    for kind, count in sorted(observed.unreadable.items()):
        if kind in ("status", "membership"):
            reasons.append(f"{count} {kind} events could not be read")
    return reasons


def _reasons_group_cannot_be_judged(
    group: GroupMeta,
    statuses: Sequence[Status],
    changes: Sequence[Membership],
    excluded: frozenset[str],
    begin: int,
    end: int,
    stalled_ns: Callable[[int, int], int],
) -> Iterator[str]:
    """Yield the reasons why a group cannot be judged from `begin` to `end`.

    Its configuration must be sound: each quorum is a majority of the voters, also after membership `changes`. And the
    evidence must suffice: each voter that is not `excluded` was polled regularly, and answered at least once.
    """
    voters = group.electors
    if not voters:
        yield "the run names no voters"
    elif not _is_majority(group.votes, voters):  # `votes` is the initial quorum size
        yield f"{group.votes} votes are not a majority of {len(voters)} voters"
    watched = [node for node in voters if node not in excluded]
    for node, since, until in sampling_gaps(statuses, watched, begin, end, stalled_ns):
        yield f"{node} was not asked for its status between {since / 1e9:.3f} s and {until / 1e9:.3f} s"
    for change in changes:
        if not _is_majority(change.quorum, change.voters):
            yield f"a configuration counts {change.quorum} of {len(change.voters)} voters as a quorum"
    if silent := _voters_without_answer(voters, changes, statuses, excluded):
        yield f"{', '.join(silent)} never reported a status"


def _voters_without_answer(
    first_voters: Sequence[str], changes: Sequence[Membership], statuses: Sequence[Status], excluded: frozenset[str]
) -> list[str]:
    """Return the voters, including those that joined later, that never answered a status request and are not
    `excluded`."""
    later_voters = {node for change in changes for node in change.voters}
    all_voters = [*first_voters, *sorted(later_voters.difference(first_voters))]
    answering = {status.node for status in statuses if status.answered}
    return [node for node in all_voters if node not in excluded and node not in answering]


def _is_majority(votes: int, voters: Sequence[str]) -> bool:
    """Tell whether a quorum size (`votes`) is more than half of the voters, and at most all of them."""
    return len(voters) // 2 < votes <= len(voters)


def sampling_gaps(
    statuses: Iterable[Status], wanted: Iterable[str], begin: int, end: int, stalled_ns: Callable[[int, int], int]
) -> list[tuple[str, int, int]]:
    """Return (node, gap begin, gap end) for each `wanted` node that was not polled for more than `MAX_STATUS_GAP_NS`.

    Only a node's longest gap is returned. Unanswered polls count as polls. For a node that was never polled, the gap is
    the whole time from `begin` to `end`.
    """
    poll_times_by_node: dict[str, list[int]] = {node: [] for node in wanted}
    for status in statuses:
        if status.node in poll_times_by_node:
            poll_times_by_node[status.node].append(status.time)
    gaps = []
    for node, times in poll_times_by_node.items():
        instants = [begin, *(time for time in sorted(times) if begin <= time <= end), end]
        long_gaps = [(since, until) for since, until in pairwise(instants) if until - since > MAX_STATUS_GAP_NS]
        unexcused = [gap for gap in long_gaps if gap[1] - gap[0] - stalled_ns(*gap) > MAX_STATUS_GAP_NS]
        if not times or unexcused:
            gaps.append((node, *max(unexcused, key=lambda gap: gap[1] - gap[0], default=(begin, end))))
    return gaps
