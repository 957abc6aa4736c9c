"""`RecordedFault`: one injected fault with its targets, times and effects, and whether probes confirmed them.

`nemesis_events` reads it from the history.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from checkers.facts.faults.fault_effects import HARMLESS_EFFECTS, Effect
from checkers.facts.faults.fault_sizes import FaultSize
from checkers.facts.faults.older_faults import family
from checkers.facts.faults.risk_windows import RiskWindow, risk_window_in
from checkers.results.fault_row import Proof


@dataclass(frozen=True, slots=True)
class RecordedFault:
    """One fault from its injection to its healing, with times in nanoseconds since the run began.

    `cut` holds the ordered pairs of hosts whose packets are lost; it is None for a network fault that does not record
    them.
    """

    id: str
    kind: str
    asked: str
    targets: tuple[str, ...]
    done: str
    inject_begin: int
    inject_end: int
    heal_begin: int
    heal_end: int
    injected: Proof
    healed: Proof
    heal_seen: bool
    permanent: bool
    ops: tuple[int, ...]
    evidence: Mapping[str, Any]
    cut: frozenset[tuple[str, str]] | None = frozenset()
    effects: frozenset[Effect] = frozenset()  # what the fault does to its targets; nothing if that is not known
    size: FaultSize = FaultSize.HEAVY
    recorded_phrase: str = ""  # empty in recordings of earlier releases

    @property
    def family(self) -> str:
        """Return the first word of the fault's kind, such as `partition` for `partition:halves`."""
        return family(self.kind, self.asked)

    def has(self, *effects: Effect) -> bool:
        """Tell whether the fault has at least one of these effects."""
        return not self.effects.isdisjoint(effects)

    def has_only(self, *effects: Effect) -> bool:
        """Tell whether the effects of the fault are known, and all are among these."""
        return bool(self.effects) and self.effects.issubset(effects)

    @property
    def only_kills(self) -> bool:
        """Tell whether the fault ends processes and leaves their machines and stores as they are."""
        return self.has_only(Effect.ENDS_PROCESS)

    @property
    def is_orderly_stop(self) -> bool:
        """Tell whether the fault asked its targets to shut down, as opposed to killing them."""
        proof_by_node = self.evidence.get("inject")
        if not self.has_only(Effect.ENDS_PROCESS) or not isinstance(proof_by_node, Mapping):
            return False
        proofs = [proof_by_node.get(node) for node in self.targets]
        return any(isinstance(proof, Mapping) and "ended_by" in proof for proof in proofs)  # only a shutdown records it

    @property
    def is_command(self) -> bool:
        """Tell whether the fault is an operator's command. It is over when the command has ended."""
        return self.has(Effect.RUNS_COMMAND)

    @property
    def has_hit(self) -> bool:
        """Tell whether the fault found something to act on. A command needs no target."""
        return bool(self.targets) or self.is_command

    @property
    def no_effect(self) -> str:
        """Return the reason why the fault has tested nothing, if one was recorded; otherwise ""."""
        proofs = (proof for proof in self.evidence.values() if isinstance(proof, Mapping))
        return next((str(proof["no_effect"]) for proof in proofs if "no_effect" in proof), "")

    @property
    def has_unknown_outcome(self) -> bool:
        """Tell whether it is unknown if this step took effect: another failure came before it could be confirmed."""
        evidence = self.evidence.get("inject")
        return isinstance(evidence, Mapping) and "unknown_outcome" in evidence

    @property
    def roll(self) -> str:
        """Return the id of the rolling restart of which this fault is one step; empty if it is not part of one. The
        target of a step is down from the injection until the healing."""
        evidence = self.evidence.get("inject")
        return str(evidence.get("roll", "")) if isinstance(evidence, Mapping) else ""

    @property
    def risk_window(self) -> RiskWindow | None:
        """Return the time just before `inject_begin` in which the targets could not replicate or fsync, if any."""
        return risk_window_in(self.evidence.get("inject"))

    @property
    def disturbs_from(self) -> int:
        """Return the earliest time at which the fault may have delayed an operation: its injection, or when the lab
        first blocked replication or fsync in preparation for it (`risk_window`).

        `earlier` has the (begin, end) of previous attempts at blocking.
        """
        if (blocking := self.risk_window) is None:
            return self.inject_begin
        return min(self.inject_begin, blocking.begin, *(begin for begin, _ in blocking.earlier))

    @property
    def title(self) -> str:
        """Return the fault as text: its kind, and the targets that were asked for. A command goes by its id."""
        if self.is_command:
            return f"{self.kind} {self.id}"
        names_target = self.asked in self.kind and not self.has(Effect.USER_DEFINED)  # "all" is in "stall.py"
        return self.kind if not self.asked or names_target else f"{self.kind} {self.asked}"

    @property
    def phrase(self) -> str:
        """Return the fault for a sentence, such as "the kill of the leader n1". A command keeps its `title`, and so
        does a fault whose history has no phrase."""
        return f"the {self.recorded_phrase}" if self.recorded_phrase and not self.is_command else self.title

    @property
    def mention(self) -> str:
        """Return the fault for a finding: its `phrase`, or without a recorded one its title and its id."""
        return self.phrase if self.phrase != self.title else f"{self.title} ({self.id})"

    def touches(self, names: Iterable[str]) -> bool:
        """Tell whether the fault may have acted on one of these nodes.

        That is always so for an operator's command, and for a fault without targets, which acts on all nodes.
        """
        return not self.targets or self.is_command or bool(set(names) & set(self.targets))

    def gone_with(self, nodes: frozenset[str]) -> bool:
        """Tell whether destroying these nodes also ends the fault, so that it needs no healing.

        All its targets must be among them, and so must at least one end of each network link that it cuts.
        """
        cut_links = self.cut  # empty if the fault cuts nothing, None if its links are unknown
        targets_only_these = bool(self.targets) and nodes.issuperset(self.targets)
        if cut_links is None or not targets_only_these:
            return False
        return all(source in nodes or destination in nodes for source, destination in cut_links)

    @property
    def loses_packets(self) -> bool:
        """Tell whether the fault separates hosts from each other, even if it is not known which."""
        return self.has(Effect.CUTS_NETWORK) or self.cut != frozenset()  # `cut` is None if the links are unknown

    def covers(self, time: int) -> bool:
        """Tell whether an instant lies between the request for the fault and the end of its healing."""
        return self.inject_begin <= time <= self.heal_end

    @property
    def is_injection_proven(self) -> bool:
        """Whether probes confirmed the injection, or it needs no proof."""
        return self.injected.holds

    @property
    def is_healing_proven(self) -> bool:
        """Whether probes confirmed the healing, or it needs no proof."""
        return self.healed.holds

    def may_disturb_service(self, ignoring: Sequence[Effect] = ()) -> bool:
        """Tell whether the effects of the fault are unknown, or one of them is neither harmless nor in `ignoring`.
        A mild fault disturbs nothing."""
        return self.size is not FaultSize.MILD and not self.has_only(*ignoring, *HARMLESS_EFFECTS)
