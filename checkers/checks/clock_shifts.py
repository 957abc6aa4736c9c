"""Finds the clock faults that can have made a broker deliver a delayed message too early or too late."""

from checkers.checks.fault_exemptions import hits_only_bystanders
from checkers.facts.facts import Facts
from checkers.facts.faults.clock_errors import UNBOUNDED_NS, largest_clock_error_ns
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.faults.fault_groups import groups_hit
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.results.exemptions import Exemption, ExemptionKind
from checkers.text.formatting import joined


class ClockShifts:
    """The faults of a run that have shifted a clock on which due times depend. A follower releases no message."""

    def __init__(self, facts: Facts) -> None:
        self._facts = facts
        shifts = [fault for fault in facts.faults if fault.has(Effect.SHIFTS_CLOCK)]
        self._shifts = [shift for shift in shifts if not hits_only_bystanders(facts, shift)]

    def while_held(self, send_row: int, until_ns: int) -> list[RecordedFault]:
        """Return the shifts in a message's group that were active at some time from its send until `until_ns`."""
        history = self._facts.history
        sent_ns = history.time_of(int(history.sends.invoked[send_row]))
        active = [shift for shift in self._shifts if shift.inject_begin <= until_ns and sent_ns <= shift.heal_end]
        queue = int(self._facts.send_queue[send_row])
        if queue < 0:
            return active
        return [shift for shift in active if self._facts.group_of(queue) in groups_hit(history.meta, shift)]

    def exemption(self, finding: str, send_row: int, received_ns: int, error_ns: int) -> Exemption | None:
        """Return the exemption for a message that missed its time by `error_ns`; None if the shifts were too small."""
        shifts = self.while_held(send_row, received_ns)
        shifted_ns = largest_clock_error_ns(shifts)
        if shifted_ns < error_ns:
            return None
        is_proven = shifted_ns < UNBOUNDED_NS and all(shift.is_injection_proven for shift in shifts)
        return Exemption(
            kind=ExemptionKind.CLOCK,
            source=f"a wrong clock ({joined([shift.id for shift in shifts])})",
            harm=finding,
            evidence=tuple(index for shift in shifts for index in shift.ops) if is_proven else (),
            steps=tuple(shift.id for shift in shifts),
        )
