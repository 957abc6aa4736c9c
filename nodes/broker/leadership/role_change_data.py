"""Preserves data when a broker changes between master and slave: consumer offsets, and the log tail that it truncates.

The offsets are those that consumers committed while it was a slave.
"""

from nodes.broker.metadata.table_recovery import TablesDamaged, keep_copy
from nodes.broker.runtime.core import BrokerCore
from nodes.replication.master_slave.progress import Marks
from nodes.store.disk import Disk
from nodes.store.tail_backup import back_up_tail

__all__ = ["check_slave_progress", "keep_log_tail", "merge_slave_progress", "slave_progress_path"]


def slave_progress_path(core: BrokerCore) -> str:
    """Return the path of the file in which a slave keeps the offsets that consumers committed on it."""
    return f"{core.config.store_path_root_dir}/config/progress.json"


def check_slave_progress(core: BrokerCore, disk: Disk) -> None:
    """At a start, raise TablesDamaged if the file of the offsets that were committed on this slave is damaged."""
    path = slave_progress_path(core)
    try:
        if disk.exists(path):
            Marks.decode(disk.read_bytes(path))
    except ValueError as error:
        raise TablesDamaged(
            f"{path}: {error}; move the file away, in which case consumers get again what they have consumed from this"
            " slave while its master was away"
        ) from error


def merge_slave_progress(core: BrokerCore, disk: Disk) -> None:
    """Merge the offsets that consumers committed while this node was a slave into its own table.

    Their file is deleted afterwards.
    """
    path = slave_progress_path(core)
    if not disk.exists(path):
        return
    try:
        core.tables.merge(Marks.decode(disk.read_bytes(path)).progress())
    except ValueError as error:
        kept = keep_copy(disk, path, disk.read_bytes(path))
        core.log.warning("progress-of-slave-not-readable", path=path, reason=error, kept=kept)
    disk.remove(path)
    disk.fsync_dir(f"{core.config.store_path_root_dir}/config")


def keep_log_tail(core: BrokerCore, disk: Disk, begin: int, end: int) -> None:
    """Save the messages between the log offsets `begin` and `end` to a file, before a slave cuts them from its log.

    Only this node has them. They are kept and reported whether or not they were acknowledged.
    """
    newest_epoch = None if core.epoch_history is None else core.epoch_history.table.last
    tail = back_up_tail(
        disk, core.config.store_path_root_dir, core.store, begin, end, "" if newest_epoch is None else newest_epoch.id
    )
    core.log.warning(
        "tail-kept",
        path=tail.path,
        begin=begin,
        end=end,
        bytes=tail.size,
        messages=tail.messages,
        text=f"this node has {tail.messages} messages ({tail.size} bytes) that its master does not have; they are"
        f" removed from its log and kept in {tail.path}",
    )
