"""Checks Raft's safety rules that concern a whole simulated group, from its members' packets and logs so far."""

import json
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass

from lab.simulation.invariants.disk_log import DiskLog, Record
from lab.simulation.invariants.findings import Findings


@dataclass(slots=True)
class Entry:
    """A record with its place in the group's history. It stands for the whole log that ends with it."""

    end: int
    term: int
    earlier_terms: Mapping[int, int]  # where each earlier term ends in this log
    voters: frozenset[str]
    membership_end: int  # of the record that has put the voters in force; 0 for the configured ones
    previous: Record | None

    def holds(self, other: Entry) -> bool:
        """Return whether the other entry is part of this log."""
        return other.end <= (self.end if other.term == self.term else self.earlier_terms.get(other.term, 0))


class RaftGroup:
    """The members report here what they write, send and claim. `node` is always the name of the one that reports."""

    def __init__(self, findings: Findings, voters: frozenset[str]) -> None:
        self.empty = Entry(0, 0, {}, voters, 0, None)
        self.committed = self.empty
        self.committed_by_term: dict[int, Entry] = {}
        self.leaders: dict[int, str] = {}
        self.votes: dict[tuple[int, str], set[str]] = defaultdict(set)  # the voters, by term and candidate
        self.acknowledged: dict[tuple[int, str], int] = {}  # the highest log offset, by term and follower
        self.last_entries: dict[str, Entry | None] = {}  # by member; None if its log is empty behind a snapshot
        self.requests: dict[tuple[bool, int, str, str], tuple[tuple[int, int], Entry | None]] = {}
        """By (whether it is a vote and no pre-vote, term, candidate, voter): the last term and the end of the newest
        log that the candidate has offered, and the voter's last entry when it was first asked."""
        self._findings = findings
        self._entries: dict[Record, Entry] = {}
        self._no_ops: dict[int, Entry] = {}
        self._unchecked_changes: list[tuple[str, Entry, Entry]] = []

    def entry_before(self, log: DiskLog, position: int) -> Entry | None:
        """Return the entry that stands for a log up to an offset; None if its records up to there are deleted."""
        record = log.record_before(position)
        if record is None:
            return None if log.begin else self.empty
        return self._entries[record]

    def entry_of(self, record: Record) -> Entry:
        """Return the entry of a record that was `written`."""
        return self._entries[record]

    def is_in_log_of_leader(self, entry: Entry, term: int) -> bool:
        """Return whether the leader of a term has, or had, this entry."""
        return entry.term == term or (term in self._no_ops and self._no_ops[term].holds(entry))

    def written(self, node: str, log: DiskLog, record: Record) -> None:
        """Note a new record in a member's log, and check that it follows the same record as in all other logs."""
        previous = log.record_before(record.offset)
        known = self._entries.get(record)
        if known is not None:
            if previous is not None and known.previous is not None and previous != known.previous:
                text = f"has put the record at byte {record.offset} behind another record than its leader did"
                self._findings.broken("logs-differ", node, text)
            return
        before = self.committed if previous is None else self._entries[previous]
        entry = Entry(record.end, before.term, before.earlier_terms, before.voters, before.membership_end, previous)
        control = json.loads(record.control) if record.control else {}
        if "voters" in control:
            entry.voters = frozenset(control["voters"])
            entry.membership_end = record.end
            self._unchecked_changes.append((node, before, entry))
        elif control:
            entry.earlier_terms = {**before.earlier_terms, before.term: before.end}
            entry.term = control["term"]
            self._no_ops[entry.term] = entry
        self._entries[record] = entry

    def check_membership_changes(self) -> None:
        """Check the memberships that were written since the last call; the commits up to now must be reported."""
        while self._unchecked_changes:
            node, before, entry = self._unchecked_changes.pop()
            self._findings.checked["changes of members"] += 1
            committed = self.committed_by_term.get(entry.term)
            if committed is None:
                problem = "before it had committed a record of its own term"
            elif committed.end < before.membership_end:
                problem = "before the previous change was committed"
            elif len(before.voters ^ entry.voters) > 1:
                problem = f"from {_names(before.voters)} to {_names(entry.voters)} in one step"
            else:
                continue
            text = f"changed the members in term {entry.term} {problem}"
            self._findings.broken("unsafe-membership-change", node, text)

    def elected(self, node: str, member: str, term: int) -> None:
        """Check a member that has begun to lead, or that has sent what only a leader sends."""
        if self.leaders.get(term) == member:
            return
        broken = self._findings.broken
        last = self.last_entries.get(member)
        self._findings.checked["elections"] += 1
        if self.leaders.setdefault(term, member) != member:
            broken("two-leaders", node, f"leads term {term}, which {self.leaders[term]} has won")
        if last is None:
            return
        votes = self.votes[term, member] & last.voters
        if 2 * len(votes) <= len(last.voters):
            text = f"leads term {term} with the votes of {_names(votes)}; the voters are {_names(last.voters)}"
            broken("leader-without-majority", node, text)
        for earlier, committed in self.committed_by_term.items():
            if earlier < term and not last.holds(committed):
                text = f"leads term {term} without the records up to byte {committed.end}, committed in term {earlier}"
                broken("leader-lacks-committed", node, text)
                break

    def commits(self, node: str, member: str, entry: Entry, durable_end: int, voters_before: frozenset[str]) -> None:
        """Check a member that takes its log as committed up to an entry. Its own disk holds it up to `durable_end`.

        A leader may have changed the voters in the same step; `voters_before` are those from before.
        """
        if self.committed.holds(entry):
            return
        broken = self._findings.broken
        term = entry.term
        self._findings.checked["commits"] += 1
        if not entry.holds(self.committed):
            text = f"commits its log up to byte {entry.end}, but other records up to {self.committed.end} are committed"
            broken("committed-changed", node, text)
            return
        holders = {name for name in self.last_entries if self.acknowledged.get((term, name), 0) >= entry.end}
        holders |= {member} if durable_end >= entry.end else set()
        voters = (self.last_entries.get(member) or entry).voters
        if self.leaders.get(term) != member:
            text = f"takes its log as committed up to byte {entry.end}, but the group only up to {self.committed.end}"
            broken("commit-without-majority", node, text)
        elif not any(2 * len(holders & names) > len(names) for names in (voters, voters_before)):
            text = (
                f"commits up to byte {entry.end} in term {term}, which of the voters {_names(voters)} only "
                f"{_names(holders & voters)} has acknowledged; its own disk holds the log up to {durable_end}"
            )
            broken("commit-without-majority", node, text)
        self.committed = self.committed_by_term[term] = entry


def _names(members: frozenset[str] | set[str]) -> str:
    return ", ".join(sorted(members)) or "nobody"
