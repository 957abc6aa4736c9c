"""The interface between a broker and the part that makes it master or slave.

`master_slave_roles.MasterSlaveRoles` follows the configuration and the operator, and `dledger_roles.DledgerRoles` the
elections of a Raft group.
"""

from collections.abc import Callable
from typing import Protocol

from nodes.broker.leadership.registration import Registrar
from nodes.config import BrokerRole
from nodes.replication.master_slave.ports import ReplicaState

__all__ = ["RoleError", "Roles"]


class RoleError(Exception):
    """This node cannot take a role; the text says why."""


class Roles(Protocol):
    """Makes a broker master or slave, and runs its replication."""

    on_change: Callable[[], None]
    """Called after every change of role, before any request is answered in the new role."""
    master_address: str
    """The address at which clients reach the master, as far as this broker knows."""

    @property
    def own_ha_address(self) -> str:
        """The address at which the other brokers of the group connect for replication."""

    @property
    def remark(self) -> str:
        """Why this broker does not serve as its configuration says; empty if it does."""

    def replicas(self) -> list[ReplicaState]:
        """Return the state of each replica of this master; on a slave the list is empty."""

    def status(self) -> dict[str, object]:
        """Return the fields of LAB_STATUS that depend on the kind of replication."""

    async def start(self, registrar: Registrar) -> None:
        """Take the first role, then start `registrar` and act on the answers of the name servers."""

    async def change(self, role: BrokerRole, broker_id: int) -> None:
        """Take the role that an operator asks for. Raises RoleError."""

    async def fence_writes(self, seconds: float) -> dict[str, int]:
        """Refuse sends for at most `seconds` before a planned switch; 0 accepts sends again at once.

        Returns the sequence number of each table as it was last sent to the slaves. Raises RoleError.
        """

    def renew_promise(self) -> None:
        """Apply changed settings to the rule for SEND_OK."""

    def disk_failed(self, reason: str) -> None:
        """React to the failure of the store."""

    async def maintain(self, now_ms: int) -> None:
        """Delete the files whose retention time is over. Raises what the store raises."""

    async def hand_over(self) -> None:
        """Let another broker become master before this one stops, if the group can elect one."""

    async def stop(self) -> None:
        """Give up the role, because the broker stops."""
