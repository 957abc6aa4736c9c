"""Reads the faults of a stored run, so that `lab replay` can repeat their random choices and report what differed."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from lab.plan.planfile import build_plan, read_plan
from lab.recording.injections import Injection, injections
from lab.recording.rundir import RunDir
from nemesis.fault import Fault
from nemesis.recorded_choices import RecordedChoices

OTHER_CRASH_STATES: Final = re.compile(r"0\.[0-6]\..*|")
"""The releases in which `state=` and `tail=` of a power cut left other files than today, and an unnamed one."""


class _Trigger(msgspec.Struct):
    node: str = ""


class _Evidence(msgspec.Struct):
    """The keys of an injection's evidence that chance has decided."""

    sides: tuple[tuple[str, ...], ...] = ()
    hosts: frozenset[str] = frozenset()
    crash_state: int | None = None
    moment: _Trigger | None = None


def _choices(injection: Injection) -> RecordedChoices:
    try:
        evidence = msgspec.convert(injection.evidence, _Evidence)
    except msgspec.ValidationError:  # another kind of fault uses these keys otherwise
        evidence = _Evidence()
    return RecordedChoices(
        targets=injection.targets,
        trigger_nodes=(evidence.moment.node,) if evidence.moment else (),
        sides=evidence.sides,
        cut=injection.cut if evidence.sides else frozenset(),
        hosts=evidence.hosts,
        crash_state=evidence.crash_state,
    )


def _by_id(rows: Sequence[Injection]) -> dict[str, Injection]:
    return {row.id: row for row in rows if not row.is_skipped}


@dataclass(frozen=True, slots=True)
class RecordedFaults:
    """The faults that took place in a run, by their ids, and the `release` of brokerlab that recorded them."""

    faults: dict[str, Injection]
    release: str
    is_rewritten: bool = False
    """The plan that repeats the run was written afterwards, and may word the same faults differently."""

    @classmethod
    def read(cls, folder: RunDir) -> RecordedFaults:
        """Read a run's folder. Raises PlanError if its plan is damaged."""
        plan = build_plan(read_plan(folder.plan, folder.path), str(folder.plan))
        is_rewritten = plan.nemesis.adaptive or plan.from_experiment
        return cls(_by_id(injections(folder)), plan.versions.get("brokerlab", ""), is_rewritten)

    def choices_for(self, fault_id: str, fault: Fault) -> RecordedChoices:
        """Return what a fault is to repeat; nothing if the run had another fault under this id."""
        recorded = self.faults.get(fault_id)
        if recorded is None:  # a rolling restart has a record for each node
            steps = [step for step in self.faults.values() if step.id.startswith(f"{fault_id}.")]
            return RecordedChoices(targets=tuple(node for step in steps for node in step.targets))
        return _choices(recorded) if (recorded.kind, recorded.asked) == (fault.kind, fault.asked) else RecordedChoices()

    def differences(self, replayed: Sequence[Injection]) -> dict[str, str]:
        """Return a clause for each fault of a replay that is not as recorded, by the fault's id."""
        repeated = _by_id(replayed)
        clauses = {name: self._difference(self.faults.get(name), repeated.get(name)) for name in self.faults | repeated}
        return {name: clause for name, clause in clauses.items() if clause}

    def _difference(self, recorded: Injection | None, replayed: Injection | None) -> str:
        if recorded is None:
            return "was not recorded"
        if replayed is None:
            return "did not take place"
        if recorded.kind != replayed.kind:
            return f"was {replayed.kind} instead of {recorded.kind}"
        then, now = _choices(recorded), _choices(replayed)
        has_same_cut = bool(then.cut) and then.cut == now.cut
        if set(then.targets) != set(now.targets) and not has_same_cut:
            return f"hit {'+'.join(now.targets) or 'nothing'} instead of {'+'.join(then.targets) or 'nothing'}"
        if then.cut and not has_same_cut:
            return "cut other links"
        if recorded.asked != replayed.asked and not self.is_rewritten:
            return f"was {replayed.kind}:{replayed.asked} instead of {recorded.kind}:{recorded.asked}"
        if then.crash_state != now.crash_state:
            return f"had the crash state {now.crash_state} instead of {then.crash_state}"
        damages_files = then.crash_state is not None or "tail=" in recorded.asked
        if damages_files and OTHER_CRASH_STATES.fullmatch(self.release):
            return "may have left other files, since crash states have changed"
        return ""
