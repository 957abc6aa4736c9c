"""Lists the nodes that the kernel's OOM killer ended during a run, unless a fault was limiting their memory."""

from dataclasses import dataclass
from operator import attrgetter

import msgspec
import numpy as np

from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import Effect
from checkers.facts.service.node_samples import all_samples
from checkers.history.lab_events import (
    MEMORY_KILL,
    MemoryKill,
)


@dataclass(frozen=True, slots=True)
class KilledNode:
    """A node that the kernel killed for lack of memory, with its own memory in its first and its last sample."""

    kill: MemoryKill
    time: int
    sampled_mb: tuple[int, int] | None
    has_outgrown_limit: bool  # it promises a steady size, and has grown by a third of the limit

    @property
    def sizes_text(self) -> str:
        """The limit and the node's own memory, as a clause."""
        if self.sampled_mb is None:
            return self.kill.limit_text
        first_mb, last_mb = self.sampled_mb
        growth = f" (at first {first_mb:,} MB)" if last_mb >= 2 * first_mb else ""
        return f"{self.kill.limit_text}, and the node itself used {last_mb:,} MB{growth}"


def killed_nodes(facts: Facts) -> list[KilledNode]:
    """Return the kills for lack of memory, except those of nodes that a fault was limiting."""
    killed = []
    for event in facts.history.lab(MEMORY_KILL):
        kill = msgspec.convert(event.value, MemoryKill)
        limits = (fault for fault in facts.faults if fault.has(Effect.LIMITS_RESOURCES) and kill.node in fault.targets)
        if any(fault.inject_begin <= event.time <= fault.heal_end for fault in limits):
            continue
        sampled_mb = _first_and_last_mb(facts, kill.node, event.time)
        growth_mb = sampled_mb[1] - sampled_mb[0] if sampled_mb else None
        has_grown = growth_mb is not None and kill.limit_mb is not None and 3 * growth_mb >= kill.limit_mb
        is_steady = facts.history.meta.abilities.steady_without_faults
        killed.append(KilledNode(kill, event.time, sampled_mb, has_outgrown_limit=has_grown and is_steady))
    return killed


def _first_and_last_mb(facts: Facts, node: str, time: int) -> tuple[int, int] | None:
    """Return the first and the last sampled memory of the process that a node had at a time; None without samples."""
    processes, _ = all_samples(facts.history)
    for samples in sorted(processes, key=attrgetter("incarnation"), reverse=True):
        if samples.node == node and (sizes := samples.figures.get("private")) is not None:
            alive = sizes[(samples.time <= time) & (np.nan_to_num(sizes) > 0)]
            if len(alive):
                return int(alive[0]) >> 20, int(alive[-1]) >> 20
    return None
