"""Says which needs of workloads the clients of a system file cannot meet."""

from lab.systems.system_files.system_file import SystemFile
from lab.workload_catalogue.declaration import ClientNeed


def unmet_needs(file: SystemFile) -> dict[ClientNeed, str]:
    """Return the features of workloads that a system file's client lacks, each with the reason."""
    only_bodies = f"{file.name} sends only bodies; RocketMQ has this workload"
    unmet = dict.fromkeys((ClientNeed.DELAYS, ClientNeed.ORDERING_KEYS), only_bodies)
    for need in (ClientNeed.BATCHES, ClientNeed.COMPRESSION, ClientNeed.POISON):
        unmet[need] = f"the clients of {file.name} cannot do that"
    if not file.has_positions:
        unmet[ClientNeed.POSITIONS] = f"{file.name} has none"
    if not file.has("transactor"):
        no_transactor = f"{file.name} has no method transactor(self, nodes, name, timeout_s)"
        unmet |= dict.fromkeys((ClientNeed.TRANSACTIONS, ClientNeed.PROGRESS_IN_TRANSACTIONS), no_transactor)
    return unmet
