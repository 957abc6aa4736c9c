"""Records which faults should be active now. A fault is verified by comparing observations with this record.

It is kept apart from the tools that inject faults on purpose: one that silently does nothing would also report that
nothing is cut.
"""

import asyncio
from collections.abc import Mapping
from typing import Final

from nemesis.injectors.impairment import UNIMPAIRED, Impairment

_Link = tuple[str, str]  # the source host and the destination host
_ImpairedLinks = tuple[tuple[_Link, ...], Impairment]
ZONES: Final = "sites"
"""Replaces the id of a fault for the delays between zones, which exist from the beginning."""


class ActiveFaults:
    """Cuts, impairments and affected nodes by fault id. ``generation`` grows with every change of the network."""

    def __init__(self) -> None:
        """Create the empty record of what the active faults have done to the cluster. All faults share it.

        The dicts are keyed by fault id, unless noted. The faults also coordinate through its locks and events.
        """
        self._cuts: dict[str, frozenset[_Link]] = {}  # the links that drop all packets
        self._nodes_of_fault: dict[str, list[str]] = {}
        self._impairments: dict[str, Mapping[_Link, Impairment]] = {}  # delay, loss etc.
        self.unmeasured_lines: dict[str, _ImpairedLinks] = {}  # healed links that a partition keeps from being probed
        self.moments: dict[str, Mapping[str, object]] = {}  # the event that triggered the fault (option when=)

        self._conditions: dict[tuple[str, str], object] = {}  # (fault id, node) -> state of its clock, disk or limits
        self.unfinished_changes: dict[tuple[str, ...], str] = {}  # half added or half removed nodes -> fault id
        self.lost_nodes: set[str] = set()  # destroyed, and no healing will start them again
        self.skips_missed = False  # whether a fault may be skipped if its target is down or its trigger never occurs

        self.generation = 0  # counts the changes of the network
        self.network_lock = asyncio.Lock()  # held while the network is changed and that is recorded here
        self.roll_lock = asyncio.Lock()  # allows one rolling restart at a time
        self.waiting_ended = asyncio.Event()  # tells faults to stop waiting for their triggers
        self._wait_listeners: list[asyncio.Future[None]] = []  # completed when a fault begins to await its trigger

    def end_waiting(self) -> None:
        """Make all faults stop waiting for their triggers, such as ``when=elected``, since the load has ended."""
        self.waiting_ended.set()

    def next_wait(self) -> asyncio.Future[None]:
        """Return a future that completes when the next fault begins to wait for its trigger, such as an election."""
        self._wait_listeners.append(future := asyncio.get_running_loop().create_future())
        return future

    def note_wait(self) -> None:
        """Announce that a fault has begun to wait for its trigger: complete all futures from `next_wait`."""
        futures = self._wait_listeners
        self._wait_listeners = []
        for future in futures:
            if not future.done():
                future.set_result(None)

    def cut(self, fault_id: str, pairs: frozenset[tuple[str, str]]) -> None:
        """Record the (source, destination) pairs of hosts that this fault cuts, in place of its earlier ones."""
        self._cuts[fault_id] = pairs
        self.generation += 1  # counts the changes of the network

    def restore(self, fault_id: str) -> None:
        """Forget which links this fault has cut, if any, and count that as a change of the network (`generation`)."""
        if self._cuts.pop(fault_id, None) is not None:
            self.generation += 1

    def cut_links(self) -> frozenset[tuple[str, str]]:
        """Return the (source, destination) pairs of hosts whose packets some active fault is meant to drop."""
        return frozenset(pair for pairs in self._cuts.values() for pair in pairs)

    def worsen(self, fault_id: str, lines: Mapping[tuple[str, str], Impairment]) -> None:
        """Record the delay, loss etc. that a fault puts on each (source host, destination host) link in `lines`."""
        self._impairments[fault_id] = lines
        self.generation += 1  # counts the changes of the network

    def mend(self, fault_id: str) -> None:
        """Forget this fault's impairments of links, such as delay or loss, if it has any."""
        if self._impairments.pop(fault_id, None) is not None:
            self.generation += 1

    def impairment_on(self, pair: tuple[str, str], without: str = "") -> Impairment:
        """Return the combined delay, loss etc. that the active faults put on a link, except the fault ``without``."""
        combined = UNIMPAIRED
        for fault_id, impairment_by_link in self._impairments.items():
            if fault_id != without:
                combined = combined.then(impairment_by_link.get(pair, UNIMPAIRED))
        return combined

    def add_nodes(self, fault_id: str, nodes: list[str]) -> None:
        """Remember the nodes that this fault affects until it is healed."""
        self._nodes_of_fault[fault_id] = list(nodes)

    def remove_nodes(self, fault_id: str) -> None:
        """Forget the nodes that this fault affected."""
        self._nodes_of_fault.pop(fault_id, None)

    def faults_on(self, node: str) -> list[str]:
        """Return the ids of the active faults that affect this node, oldest first."""
        return [fault_id for fault_id, nodes in self._nodes_of_fault.items() if node in nodes]

    def later_faults(self, fault_id: str, node: str) -> list[str]:
        """Return the ids of the active faults that hit a node after the fault `fault_id`, oldest first.

        If `fault_id` does not affect the node, return all faults that do.
        """
        on_node = self.faults_on(node)
        if fault_id not in on_node:
            return on_node
        return on_node[on_node.index(fault_id) + 1 :]

    def set_condition(self, fault_id: str, node: str, how: object) -> None:
        """Record the clock error, disk failure or resource limit (`how`) that a fault has set on a node."""
        self._conditions[fault_id, node] = how

    def clear_condition(self, fault_id: str, node: str) -> None:
        """Forget what this fault has set for the node's clock, disk or resource limits, if anything."""
        self._conditions.pop((fault_id, node), None)

    def conditions[Condition](self, node: str, kind: type[Condition]) -> list[Condition]:
        """Return the states of one type, such as a clock's offset, that active faults set for a node, oldest first."""
        return [
            condition
            for (_fault_id, affected_node), condition in self._conditions.items()
            if affected_node == node and isinstance(condition, kind)
        ]

    def active(self) -> list[str]:
        """Return the id of each fault that still cuts links, affects nodes or impairs links."""
        return list(dict.fromkeys([*self._cuts, *self._nodes_of_fault, *self._impairments]))
