"""Works out which node led each term of a replica group, from acknowledgements, status polls and the nodes' logs."""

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

    def interval(self, index: int) -> tuple[int, int]:
        """Return when one of these sends began and when it was answered."""
        return int(self.begin[index]), int(self.end[index])

    def leader(self, index: int) -> tuple[str, int, str]:
        """Return the group's name, the term and the node's name of one acknowledgement."""
        return self.groups[int(self.group[index])], int(self.term[index]), self.nodes[int(self.node[index])]

    def events(self, history: History, index: int) -> tuple[int, int]:
        """Return the indices of the invocation and the completion of one of these sends."""
        send_row = self.row[index]
        return int(history.sends.invoked[send_row]), int(history.sends.returned[send_row])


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
    """Return a table of the sends that a known broker group answered ok, with the group, node and term of each."""
    sends = facts.history.sends
    groups = sorted(facts.history.meta.groups)
    nodes = _member_names(facts.history.meta)
    rows, group_by_row = _acknowledged_sends(facts, groups)
    return Acks(
        row=rows,
        group=group_by_row,
        node=_node_numbers(facts.history, nodes)[sends.node[rows]],  # from address number to index in `nodes`
        term=facts.send_term[rows],
        # The request and the answer, as times:
        begin=facts.history.events.time[sends.invoked[rows]],
        end=facts.history.events.time[sends.returned[rows]],
        # The request and the answer, as ranks in the order of all events:
        before=sends.begin[rows],
        after=sends.end[rows],
        strong=facts.is_acknowledged_by_send[rows],  # SEND_OK, as opposed to an ok like FLUSH_SLAVE_TIMEOUT
        groups=groups,
        nodes=nodes,
    )


def _acknowledged_sends(facts: Facts, groups: Sequence[str]) -> tuple[Int, Int]:
    """Return the rows of the sends that one of the `groups` answered ok, and for each the index of that group."""
    sends = facts.history.sends
    rows = np.flatnonzero((sends.type == OK) & (sends.returned >= 0) & (facts.send_queue >= 0))
    group_by_queue = group_numbers(facts, groups)
    group_by_row = group_by_queue[facts.send_queue[rows]]
    has_group = group_by_row >= 0
    return rows[has_group], group_by_row[has_group]


def _ack_claims(facts: Facts, acks: Acks) -> list[Claim]:
    """Return evidence of leadership (a claim) for each group, node and term in which sends were acknowledged."""
    rows = np.flatnonzero((acks.node >= 0) & (acks.term >= 0))
    if not len(rows):
        return []
    by_answer_time = rows[np.argsort(acks.end[rows], kind="stable")]
    return [_ack_claim(facts, acks, part) for part in _group_by(by_answer_time, [acks.group, acks.node, acks.term])]


def _group_by(rows: Int, columns: Sequence[Int]) -> list[Int]:
    """Split `rows` into the parts that agree in all `columns`, like SQL's GROUP BY. Each part keeps its order."""
    keys = np.stack([column[rows] for column in columns])
    order = np.lexsort(keys[::-1])  # lexsort takes the main key last
    differs_from_next = np.diff(keys[:, order]).any(axis=0)
    part_starts = np.flatnonzero(differs_from_next) + 1
    return np.split(rows[order], part_starts)


def _ack_claim(facts: Facts, acks: Acks, rows: Int) -> Claim:
    """Return the evidence that a node led a term, from the sends that it acknowledged in that term. `rows` are their
    positions in `acks`, sorted by the time of the answer."""
    first_row = int(rows[0])  # the node had begun to lead by the earliest answer
    last_begun_row = int(rows[np.argmax(acks.begin[rows])])  # and still led after the latest request
    group, term, node = acks.leader(first_row)
    return Claim(
        group,
        term,
        node,
        kind=ACK,
        first=acks.interval(first_row),
        last=acks.interval(last_begun_row),
        count=len(rows),
        ops=acks.events(facts.history, first_row),  # one send is cited as an example
    )


def claims(facts: Facts, acks: Acks) -> list[Claim]:
    """Collect the evidence of which node led which term, from status polls, election logs, replica logs and
    acknowledgements. Return it merged into one `Claim` for each (group, term, node, kind of evidence), sorted."""
    merged: dict[tuple[str, int, str, str], Claim] = {}
    sources = (
        _status_claims(facts, acks),
        _election_claims(facts),
        _replica_log_claims(facts),
        _ack_claims(facts, acks),
    )
    for claim in chain(*sources):
        key = (claim.group, claim.term, claim.node, claim.kind)
        merged[key] = _merge_claims(merged[key], claim) if key in merged else claim
    return [merged[key] for key in sorted(merged)]


def _merge_claims(old: Claim, new: Claim) -> Claim:
    """Merge two pieces of evidence that a node led a term. Of their (begin, end) intervals, `first` keeps the one that
    ends first, and `last` the one that begins last."""
    firsts = [claim.first for claim in (old, new) if claim.first is not None]
    lasts = [claim.last for claim in (old, new) if claim.last is not None]
    first = min(firsts, key=lambda interval: interval[1], default=None)
    last = max(lasts, key=lambda interval: interval[0], default=None)
    return replace(old, first=first, last=last, count=old.count + new.count)


def _status_claims(facts: Facts, acks: Acks) -> Iterator[Claim]:
    """Yield one piece of evidence of leadership (a claim) for each status answer in which a node says that it leads."""
    for status in _statuses_as_evidence(facts, acks):
        if status.leads and status.term is not None:
            interval = (status.asked_at, status.time)  # the answer was true at some instant in between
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
    """Return the status answers that count as evidence of who led. Those of Raft members always do. Those of masters
    and slaves count only if no acknowledgement names a term."""
    can_acks_name_terms = facts.history.meta.abilities.acknowledgements_name_term
    if can_acks_name_terms and (acks.term >= 0).any():
        return tuple(facts.observed.statuses)  # of Raft members
    return facts.observed.all_statuses  # also of masters and slaves


def _election_claims(facts: Facts) -> Iterator[Claim]:
    """Yield one piece of evidence of leadership (a claim) for each election that a node has logged as won."""
    for logged in facts.observed.ballots:
        if logged.event == "elected":
            interval = None if logged.time is None else (logged.time, logged.time)  # the exact time is known
            yield Claim(
                logged.group,
                logged.term,
                logged.node,
                kind=ELECTION,
                first=interval,
                last=interval,
                count=1,
                ops=(logged.index,),
            )


def _replica_log_claims(facts: Facts) -> Iterator[Claim]:
    """Yield evidence of who led (a `Claim`) for each term (epoch) in the dumped logs of Raft replicas. A log tells no
    times (`first`, `last`), and `ops` cites the event of the dump."""
    meta = facts.history.meta
    if not meta.abilities.commits_by_majority:
        return
    for dump in facts.replicas.dumps:
        for term in dump.epochs:
            leader = term.id  # a Raft log identifies a term by its leader's name
            if meta.group_of_node(leader) == dump.group:  # the id names a member of this group
                yield Claim(
                    dump.group, term.number, leader, kind=LOG, first=None, last=None, count=1, ops=(dump.index,)
                )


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
    """Group the evidence of leadership into one `Term` for each term number. Return them by broker group, in order."""
    by_term: dict[tuple[str, int], list[Claim]] = {}
    for claim in evidence:
        by_term.setdefault((claim.group, claim.term), []).append(claim)
    terms: dict[str, list[Term]] = {}
    for (group, number), term_claims in sorted(by_term.items()):
        terms.setdefault(group, []).append(_summarise_term(group, number, term_claims))
    return terms


def _summarise_term(group: str, number: int, evidence: Sequence[Claim]) -> Term:
    """Summarise the evidence about one term of a group: who led it, when, and when the leader served clients."""
    leaders = sorted({claim.node for claim in evidence})
    kinds = sorted({claim.kind for claim in evidence})
    ack_count = sum(claim.count for claim in evidence if claim.kind == ACK)
    timed = [claim for claim in evidence if claim.first and claim.last]  # intervals of time; None in evidence from logs
    serving = [claim for claim in timed if claim.kind in (ACK, SERVING)]  # it acknowledged, or reported that it serves
    return Term(
        group=group,
        number=number,
        leaders=tuple(leaders),
        first_led_at=_certainly_led_from(timed),
        last_led_at=_certainly_led_until(timed),
        may_have_led_from=_possibly_led_from(timed),
        first_served_at=_certainly_led_from(serving),
        last_served_at=_certainly_led_until(serving),
        acks=ack_count,
        kinds=tuple(kinds),
    )


def _possibly_led_from(evidence: Sequence[Claim]) -> int | None:
    """Return the earliest time at which a node may have been observed as the leader; None without times. Each
    `claim.first` is the (begin, end) of the interval in which a first observation was made."""
    return min((claim.first[0] for claim in evidence if claim.first), default=None)


def _certainly_led_from(evidence: Sequence[Claim]) -> int | None:
    """Return the earliest time by which a node had certainly been the leader; None without times. Each `claim.first` is
    the (begin, end) of the interval in which a first observation was made."""
    return min((claim.first[1] for claim in evidence if claim.first), default=None)


def _certainly_led_until(evidence: Sequence[Claim]) -> int | None:
    """Return the latest time up to which a node was certainly still the leader; None without times. Each `claim.last`
    is the (begin, end) of the interval in which a last observation was made."""
    return max((claim.last[0] for claim in evidence if claim.last), default=None)


def prefix_maximum(end: Int, key: Int, begin: Int) -> tuple[Int, Int]:
    """For each query time in `begin`, find the row with the largest key among the rows that ended earlier.

    `end` and `key` are by row. Return (keys, rows) by query, with -NEVER and -1 where no row has ended yet. With
    end=[1, 4] and key=[7, 9], a query at 2 finds key 7 in row 0, and one at 5 finds key 9 in row 1.
    """
    if not len(end):
        return np.full(len(begin), -NEVER), np.full(len(begin), -1)
    rows_by_end = np.argsort(end, kind="stable")
    best_row_so_far = rows_by_end[_running_argmax(key[rows_by_end])]  # element i: the best of the first i + 1 to end
    ended_count = np.searchsorted(end[rows_by_end], begin, side="left")  # by query
    row_by_query = np.where(ended_count > 0, best_row_so_far[ended_count - 1], -1)
    return np.where(row_by_query >= 0, key[row_by_query], -NEVER), row_by_query


def _running_argmax(numbers: Int) -> Int:
    """Return for each element the index of the first maximum up to it: [5, 3, 8, 8] gives [0, 0, 2, 2]."""
    running_maximum = np.maximum.accumulate(numbers)
    first_reached_at: Int = np.searchsorted(running_maximum, running_maximum, side="left")
    return first_reached_at
