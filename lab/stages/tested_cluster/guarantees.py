"""Tracks what an acknowledgement guarantees at present, since faults and operators change that while clients send."""

from collections.abc import Callable, Mapping

from lab.load.workloads.outcomes import Guarantee
from lab.plan.topology import Group
from lab.systems.interface.contract import System


class SendGuarantees:
    """Calls ``on_change`` before a guarantee gets weaker, so that no answer is recorded as stronger than it is."""

    def __init__(self, system: System) -> None:
        """Track what an acknowledgement guarantees, such as the number of copies. It starts as the system promises."""
        self._system = system
        self._max_copies_by_group: dict[str, int] = {}  # only for groups that have lost members
        self.on_change: Callable[[Mapping[str, Guarantee]], None] | None = None  # gets them by broker address

    def by_address(self) -> dict[str, Guarantee]:
        """Return what each broker guarantees before it acknowledges, by its address."""
        return self._system.guarantees(self._max_copies_by_group)

    def weaken(self, group: Group, copies: int) -> None:
        """Record that this group has lost members, and guarantees at most so many copies from now on."""
        self._max_copies_by_group[group.name] = min(copies, self._max_copies_by_group.get(group.name, copies))
        self.changed()

    def changed(self) -> None:
        """Pass each broker's present guarantee to the `on_change` callback, if one is set."""
        if self.on_change is not None:
            self.on_change(self.by_address())
