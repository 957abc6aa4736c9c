"""Re-exports the two sides of master/slave replication for the broker: `Primary` listens, and `Replica` connects."""

from nodes.replication.master_slave.primary_server import Primary
from nodes.replication.master_slave.replica_client import Replica

__all__ = ["Primary", "Replica"]
