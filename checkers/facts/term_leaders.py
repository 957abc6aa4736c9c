"""Works out who led which term of a group, from all evidence: acknowledgements, status answers, election logs and
replica logs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import Final

import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.observations import Status
from checkers.history.columns import NEVER, OK, History, Int, Mask
from checkers.history.meta import Meta

ACK: Final = "acknowledgements"
STATUS: Final = "status"
SERVING: Final = "serving"
ELECTION: Final = "election log"
LOG: Final = "replica log"


@dataclass(frozen=True, slots=True, eq=False)
class Acks:
    """Sends that a known group answered ok, one row each in the order of `Sends`.

    `row` is the row in `Sends`. `group` and `node` are positions in `groups` and `nodes` (-1: not known). `begin` and
    `end` are the times of the invocation and the completion, `before` and `after` their positions in the history.
    `strong` marks the sends that were answered with a promise (SEND_OK).
    """

    row: Int
    group: Int
    node: Int
    term: Int
    begin: Int
    end: Int
    before: Int
    after: Int
    strong: Mask
    groups: Sequence[str]
    nodes: Sequence[str]

    def __len__(self) -> int:
        return len(self.row)


@dataclass(frozen=True, slots=True)
class Claim:
    """One kind of evidence that a node led a term.

    `first` and `last` are the intervals in which the earliest and the latest evidence of this kind lies; None if it has
    no time. `ops` are the events that show them.
    """

    group: str
    term: int
    node: str
    kind: str
    first: tuple[int, int] | None
    last: tuple[int, int] | None
    count: int
    ops: tuple[int, ...]


def group_numbers(facts: Facts, names: Sequence[str]) -> Int:
    """Return for each queue number the position of its group in `names`, -1 if it is not among them."""
    positions = {name: number for number, name in enumerate(names)}
    return np.array(
        [positions.get(facts.group_of(queue), -1) for queue in range(len(facts.history.queues))], dtype=np.int64
    )


def _member_names(meta: Meta) -> list[str]:
    """Return the sorted names of the nodes and learners of all groups."""
    names: set[str] = set()
    for group in meta.groups.values():
        names.update(group.nodes, group.learners)
    return sorted(names)


def _node_numbers(history: History, names: Sequence[str]) -> Int:
    """Return for each address in `history.nodes` the position of its node in `names`, -1 if it is not among them."""
    positions = {name: number for number, name in enumerate(names)}
    nodes = [history.meta.node_at(address) or "" for address in history.nodes]
    numbers = [positions.get(node, -1) for node in nodes]
    return np.array([*numbers, -1], dtype=np.int64)  # the last element is for the address -1


def acknowledgements(facts: Facts) -> Acks:
    """Return all acknowledged sends to known groups, with their group, node and term."""
    history = facts.history
    sends = history.sends
    groups = sorted(history.meta.groups)
    nodes = _member_names(history.meta)
    acknowledged = np.flatnonzero((sends.type == OK) & (sends.returned >= 0) & (facts.send_queue >= 0))
    group = group_numbers(facts, groups)[facts.send_queue[acknowledged]]
    has_group = group >= 0
    rows = acknowledged[has_group]
    return Acks(
        row=rows,
        group=group[has_group],
        node=_node_numbers(history, nodes)[sends.node[rows]],
        term=facts.send_term[rows],
        begin=history.events.time[sends.invoked[rows]],
        end=history.events.time[sends.returned[rows]],
        before=sends.begin[rows],
        after=sends.end[rows],
        strong=facts.is_acknowledged_by_send[rows],
        groups=groups,
        nodes=nodes,
    )


def _ack_claims(facts: Facts, acks: Acks) -> list[Claim]:
    """Return evidence of leadership (a claim) for each group, node and term in which sends were acknowledged."""
    known = np.flatnonzero((acks.node >= 0) & (acks.term >= 0))
    if not len(known):
        return []
    order = known[np.lexsort((acks.end[known], acks.term[known], acks.node[known], acks.group[known]))]
    keys = np.stack([acks.group[order], acks.node[order], acks.term[order]])
    differs_from_next = np.diff(keys).any(axis=0)
    rows_by_key = np.split(order, np.flatnonzero(differs_from_next) + 1)
    return [_ack_claim(facts, acks, rows) for rows in rows_by_key]


def _ack_claim(facts: Facts, acks: Acks, rows: Int) -> Claim:
    """Return the evidence that a node led a term, from the sends that it acknowledged in that term. `rows` are their
    positions in `acks`, sorted by the time of the answer."""
    sends = facts.history.sends
    first_answered = int(rows[0])
    last_begun = int(rows[np.argmax(acks.begin[rows])])
    first_send = acks.row[first_answered]

    def interval(row: int) -> tuple[int, int]:
        return int(acks.begin[row]), int(acks.end[row])

    return Claim(
        group=acks.groups[int(acks.group[first_answered])],
        term=int(acks.term[first_answered]),
        node=acks.nodes[int(acks.node[first_answered])],
        kind=ACK,
        first=interval(first_answered),
        last=interval(last_begun),
        count=len(rows),
        ops=(int(sends.invoked[first_send]), int(sends.returned[first_send])),
    )


def claims(facts: Facts, acks: Acks) -> list[Claim]:
    """Return all claims of leadership: one for each group, term, node and kind of evidence, in that order."""
    merged: dict[tuple[str, int, str, str], Claim] = {}
    sources = (_status_claims(facts, acks), _election_claims(facts), _log_claims(facts), _ack_claims(facts, acks))
    for claim in chain(*sources):
        key = (claim.group, claim.term, claim.node, claim.kind)
        merged[key] = _combined(merged[key], claim) if key in merged else claim
    return [merged[key] for key in sorted(merged)]


def _combined(old: Claim, new: Claim) -> Claim:
    """Merge two pieces of evidence that a node led a term. Of their (begin, end) intervals, `first` keeps the one that
    ends first, and `last` the one that begins last."""
    firsts = [claim.first for claim in (old, new) if claim.first is not None]
    lasts = [claim.last for claim in (old, new) if claim.last is not None]
    first = min(firsts, key=lambda interval: interval[1], default=None)
    last = max(lasts, key=lambda interval: interval[0], default=None)
    return replace(old, first=first, last=last, count=old.count + new.count)


def _status_claims(facts: Facts, acks: Acks) -> Iterator[Claim]:
    """Yield a claim for each status answer in which a node says that it leads."""
    for status in _statuses_as_evidence(facts, acks):
        if status.leads and status.term is not None:
            interval = (status.asked_at, status.time)
            kind = SERVING if status.serving else STATUS
            yield Claim(
                status.group,
                status.term,
                status.node,
                kind,
                first=interval,
                last=interval,
                count=1,
                ops=(status.index,),
            )


def _statuses_as_evidence(facts: Facts, acks: Acks) -> tuple[Status, ...]:
    """Return the status answers that count as evidence of who led. Those of plain masters and slaves (`appointed`)
    count only if acknowledgements carry no term, as in RocketMQ releases. Under a controller, both count."""
    acks_have_terms = bool((acks.term >= 0).any()) and facts.history.meta.abilities.acknowledgements_name_term
    appointed = () if acks_have_terms else facts.observed.appointed
    return (*facts.observed.statuses, *appointed)


def _election_claims(facts: Facts) -> Iterator[Claim]:
    """Yield a claim for each election that a node has logged as won."""
    for ballot in facts.observed.ballots:
        if ballot.event == "elected":
            instant = None if ballot.time is None else (ballot.time, ballot.time)
            yield Claim(
                ballot.group,
                ballot.term,
                ballot.node,
                ELECTION,
                first=instant,
                last=instant,
                count=1,
                ops=(ballot.index,),
            )


def _log_claims(facts: Facts) -> Iterator[Claim]:
    """Yield a claim for each term in the dumps of Raft replicas. There, the id of a term names its leader."""
    meta = facts.history.meta
    if not meta.abilities.commits_by_majority:
        return
    for dump in facts.replicas.dumps:
        for epoch in dump.epochs:
            if meta.group_of_node(epoch.id) == dump.group:
                yield Claim(dump.group, epoch.number, epoch.id, LOG, first=None, last=None, count=1, ops=(dump.index,))


@dataclass(frozen=True, slots=True)
class Term:
    """One term of a group and who led it, by all evidence together.

    `first_led_at` and `last_led_at` are the earliest and the latest instant at which its leader certainly led;
    `may_have_led_from` is the earliest at which it may have led. `first_served_at` and `last_served_at` are the
    earliest and the latest instant at which it certainly served, by an acknowledgement or its own status. Each is None
    without such evidence.
    """

    group: str
    number: int
    leaders: tuple[str, ...]
    first_led_at: int | None
    last_led_at: int | None
    may_have_led_from: int | None
    first_served_at: int | None
    last_served_at: int | None
    acks: int
    kinds: tuple[str, ...]


def timeline(evidence: Sequence[Claim]) -> Mapping[str, list[Term]]:
    """Return the terms of each group in order."""
    by_term: dict[tuple[str, int], list[Claim]] = {}
    for claim in evidence:
        by_term.setdefault((claim.group, claim.term), []).append(claim)
    terms: dict[str, list[Term]] = {}
    for (group, number), term_claims in sorted(by_term.items()):
        terms.setdefault(group, []).append(_term(group, number, term_claims))
    return terms


def _term(group: str, number: int, evidence: Sequence[Claim]) -> Term:
    """Summarise the evidence about one term of a group: who led it, from when to when (`first`, `last`), and from when
    to when the leader served clients (`served`, `seen`)."""
    leaders = sorted({claim.node for claim in evidence})
    kinds = sorted({claim.kind for claim in evidence})
    ack_count = sum(claim.count for claim in evidence if claim.kind == ACK)
    timed = [claim for claim in evidence if claim.first and claim.last]
    serving = [claim for claim in timed if claim.kind in (ACK, SERVING)]
    return Term(
        group=group,
        number=number,
        leaders=tuple(leaders),
        first_led_at=_certainly_from(timed),
        last_led_at=_certainly_until(timed),
        may_have_led_from=_possibly_from(timed),
        first_served_at=_certainly_from(serving),
        last_served_at=_certainly_until(serving),
        acks=ack_count,
        kinds=tuple(kinds),
    )


def _possibly_from(evidence: Sequence[Claim]) -> int | None:
    """Return the earliest time at which the evidence may have seen a node lead; None if it has no times."""
    return min((claim.first[0] for claim in evidence if claim.first), default=None)


def _certainly_from(evidence: Sequence[Claim]) -> int | None:
    """Return the earliest time by which a node had certainly led; None if the evidence has no times."""
    return min((claim.first[1] for claim in evidence if claim.first), default=None)


def _certainly_until(evidence: Sequence[Claim]) -> int | None:
    """Return the latest time up to which a node certainly still led; None if the evidence has no times."""
    return max((claim.last[0] for claim in evidence if claim.last), default=None)


def prefix_maximum(end: Int, key: Int, begin: Int) -> tuple[Int, Int]:
    """For each instant in `begin`, find the largest `key` among the rows whose `end` is earlier.

    Return these keys and their rows. Where no row has ended yet, the key is -NEVER and the row is -1.
    """
    if not len(end):
        return np.full(len(begin), -NEVER), np.full(len(begin), -1)
    order = np.argsort(end, kind="stable")
    running_maximum = np.maximum.accumulate(key[order])
    is_new_maximum = np.concatenate([[True], running_maximum[1:] > running_maximum[:-1]])
    position_of_maximum = np.maximum.accumulate(np.where(is_new_maximum, np.arange(len(order)), 0))

    last_ended = np.searchsorted(end[order], begin, side="left") - 1
    has_earlier = last_ended >= 0
    keys = np.where(has_earlier, running_maximum[last_ended], -NEVER)
    rows = np.where(has_earlier, order[position_of_maximum[last_ended]], -1)
    return keys, rows
