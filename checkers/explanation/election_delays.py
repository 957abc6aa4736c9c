"""Explains why sends still failed after a new leader was elected: by their errors, a timer or a known defect."""

import re
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import numpy as np

from checkers.explanation.defects.loss_traces import members_and_faults, traced_fault
from checkers.explanation.server_logs import log_reader, shown_text
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.leaderships import Leadership
from checkers.facts.send_answers import sends_to
from checkers.history.columns import OK, Int
from checkers.history.stored_plan import secrets_of_run
from checkers.node_logs.traces import DELAYED, LossTrace, Recognizer
from checkers.results.fault_course import Delay, DelayKind
from checkers.text.escaping import clipped

LEAST_DELAY_NS: Final = 2_000_000_000
"""A shorter wait after an election is not told apart from it, since the roles are only polled."""
SLACK_NS: Final = 5_000_000_000
"""An outage may outlast its timer by so much, for connecting and for sends that were under way."""
ROUTE_POLL: Final = "route poll"
ANSWER_CHARS: Final = 80
_SENDER_AND_CODE: Final = re.compile(r"^(?:.*; )?\S+: (?:info|fail): (?:[A-Z_]+: )?")
"""What precedes the error of a send's last attempt."""


class ElectionDelays:
    """Examines the time from an election to the end of an outage. The servers' logs are read only when needed."""

    def __init__(self, facts: Facts, folder: Path | None, recognize: Recognizer | None) -> None:
        self._facts = facts
        self._folder = folder
        self._recognize = recognize
        self._read_logs = log_reader(facts, folder)

    def answer(self, group: str, elected: Leadership, end: int) -> str:
        """Return the error with which more than half of the failed sends ended; empty if there is none."""
        history = self._facts.history
        events = history.sends.returned[self._failed_sends(group, elected, end)].tolist()
        texts = [history.error_samples[event] for event in events if event in history.error_samples]
        counts = Counter(_SENDER_AND_CODE.sub("", text) for text in texts)
        text, count = counts.most_common(1)[0] if counts else ("", 0)
        return clipped(shown_text(text, secrets_of_run(self._folder)), ANSWER_CHARS) if 2 * count > len(texts) else ""

    def delays(self, fault: RecordedFault, group: str, elected: Leadership, end: int) -> tuple[Delay, ...]:
        """Return the timers and defects for which the run has evidence."""
        failed = self._failed_sends(group, elected, end)
        if not len(failed):
            return ()
        of_clients = self._route_poll(group, elected, failed)
        return (*of_clients, *self._rerouting(fault, elected, failed, end), *self._known(group, elected, failed, end))

    def _failed_sends(self, group: str, elected: Leadership, end: int) -> Int:
        """Return the rows of the load's sends to a group that began after an election, and failed."""
        history = self._facts.history
        sends = history.sends
        began_at = history.events.time[sends.invoked]
        has_failed = sends.is_from_workload & (sends.type != OK) & (sends.returned >= 0)
        rows = np.flatnonzero(has_failed & (elected.first <= began_at) & (began_at <= end))
        if len(history.meta.groups) == 1:
            return rows
        # A producer that chooses the queue itself may have recorded only the node.
        is_to_member = np.isin(self._addressees(rows), history.meta.groups[group].nodes)
        to_group: Int = rows[sends_to(self._facts, group)[rows] | is_to_member]
        return to_group

    def _addressees(self, rows: Int) -> list[str]:
        """Return the node to which each send went; empty for one that names none."""
        history = self._facts.history
        names = [*(history.meta.node_at(address) or "" for address in history.nodes), ""]
        return [names[number] for number in history.sends.node[rows].tolist()]

    def _route_poll(self, group: str, elected: Leadership, failed: Int) -> Iterator[Delay]:
        """Yield the producers' poll if they went on sending to another node after a name server had listed the new
        leader, and stopped within one poll."""
        history = self._facts.history
        poll_s = history.meta.route_poll_s
        routes = (route for route in self._facts.observed.routes if route.time >= elected.after)
        listed = (
            route.time for route in routes if group in route.groups and route.groups[group].leader == elected.node
        )
        if not poll_s or (listed_at := min(listed, default=None)) is None:
            return
        is_misdirected = ~np.isin(self._addressees(failed), ["", elected.node])
        last_at = int(history.events.time[history.sends.invoked[failed[is_misdirected]]].max(initial=0))
        if LEAST_DELAY_NS <= last_at - max(listed_at, elected.first) <= poll_s * 1e9 + SLACK_NS:
            text = f"producers kept their old route until their next route poll (every {poll_s:g} s)"
            yield Delay(DelayKind.TIMER, ROUTE_POLL, text)

    def _rerouting(self, fault: RecordedFault, elected: Leadership, failed: Int, end: int) -> Iterator[Delay]:
        """Yield the timer by which a system says that it gives up a silent leader, if the fault silenced one, most
        sends waited in vain, and the outage ended with the healing or about when that timer ran out."""
        history = self._facts.history
        claims = history.meta.claims
        if not claims.rerouting_s or not fault.has(Effect.CUTS_NETWORK, Effect.FREEZES_PROCESS):
            return
        times = history.events.time
        took_ns = times[history.sends.returned[failed]] - times[history.sends.invoked[failed]]
        have_waited = np.median(took_ns) >= history.meta.operation_timeout_ns / 2
        timer_ns = round(claims.rerouting_s * 1e9)
        silent_until = fault.heal_begin if fault.heal_seen else self._facts.span.load_end
        earliest_end = min(silent_until, fault.inject_begin + timer_ns // 2) - history.meta.operation_timeout_ns
        latest_end = min(silent_until, fault.inject_end + timer_ns) + SLACK_NS
        if have_waited and elected.first < silent_until and earliest_end <= end <= latest_end:
            name = claims.rerouting_setting or "rerouting_s"
            text = (
                f"the other nodes pass sends on to a silent {history.meta.words.leader} "
                f"for up to {claims.rerouting_s:g} s ({name})"
            )
            yield Delay(DelayKind.TIMER, name, text)

    def _known(self, group: str, elected: Leadership, failed: Int, end: int) -> Iterator[Delay]:
        """Yield what the system itself recognizes in its servers' logs."""
        if self._recognize is None:
            return
        meta = self._facts.history.meta
        members, faults = members_and_faults(self._facts, group)
        trace = LossTrace(
            outcome=DELAYED,
            cause=DELAYED,
            first_sent=elected.first,
            last_ack=end,
            group=group,
            nodes=(elected.node,),
            claims=meta.claims,
            faults=tuple(map(traced_fault, faults)),
            logs={node: self._read_logs(node) for node in (*members, *meta.name_servers)},
            addressees=frozenset(self._addressees(failed)),
            register_s=meta.routing.register_s,
        )
        for known in self._recognize(trace):
            yield Delay(DelayKind.TIMER if known.is_timer else DelayKind.DEFECT, known.id, " ".join(known.sentences))
