"""After a simulated power cut, keeps or undoes the unsynced creations, renames and deletions in a node's data folder.

`crash_states` decides which of them survive.
"""

import os
import shutil
import stat
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.hosts.failing.unsynced_changes import UnsyncedChanges
from lab.hosts.storage.crash_states import loses_committed_name
from lab.hosts.storage.store_entries import Entry, Identity, by_identity, entries_of
from nemesis.world import Arises, CrashState

_Link = tuple[Identity | None, str, Identity]
"""A folder, a name in it, and the file with that name; see `Entry.link`."""


class StoreNames:
    """The names in ``store`` after a cut, before which it had the entries ``written``. Methods raise OSError."""

    def __init__(self, store: Path, written: Sequence[Entry]) -> None:
        """List a node's data folder (`store`) just after a power cut. `written` is its listing from before the cut.

        Both listings are also indexed by inode (`identity`), which a rename does not change.
        """
        self._store = store
        self._before_power_cut = written
        self._after_power_cut = entries_of(store)
        self.written_files = by_identity(written)  # all that the node had created
        self.durable_files = by_identity(self._after_power_cut)  # those that had reached the disk
        self.paths = {identity: entry.path for identity, entry in self.durable_files.items()}
        """One present path of each file and folder."""

    def redo_all(self) -> None:
        """Restore the directory tree from before the power cut, by redoing the lost creations, renames and deletions.

        All entries except the unchanged ones move to a temporary folder. From there, files get their former names back;
        the rest is deleted with that folder. An entry's `link` is (folder, name, inode).
        """
        temporary_folder = Path(tempfile.mkdtemp(dir=self._store))
        unchanged_links = {entry.link for entry in self._before_power_cut} & {
            entry.link for entry in self._after_power_cut
        }
        path_by_file = self._move_aside(unchanged_links, temporary_folder)
        self._restore_names(unchanged_links, path_by_file)
        shutil.rmtree(temporary_folder)
        # Each inode (`identity`) is at its path from before the power cut again.
        self.paths = {identity: entry.path for identity, entry in self.written_files.items()}

    def _move_aside(self, staying: set[_Link], aside: Path) -> dict[Identity, Path]:
        """Move all directory entries except the `staying` ones into the temporary folder `aside`.

        Return {inode: path in `aside`}, from which the caller restores the names that the power cut has lost. An
        entry's `link` is (folder, name, inode), and its `identity` is the inode.
        """
        inodes_to_restore = {entry.identity for entry in self._before_power_cut if entry.link not in staying}
        path_by_inode: dict[Identity, Path] = {}
        for number, entry in enumerate(reversed(self._after_power_cut)):  # a folder's content comes before the folder
            path = self._store / entry.path
            if entry.link not in staying:
                path_by_inode[entry.identity] = path.rename(aside / str(number))
            elif entry.identity in inodes_to_restore:  # this name stays, but another hard link to it was lost
                path_by_inode[entry.identity] = aside / str(number)
                os.link(path, path_by_inode[entry.identity], follow_symlinks=False)
        return path_by_inode

    def _restore_names(self, existing_names: set[_Link], surviving_files: dict[Identity, Path]) -> None:
        """Create each missing name from before the power cut. A file that has not survived is created empty.

        `surviving_files` has the present path of each inode (`identity`). An entry's `link` is (folder, name, inode).
        """
        path_by_file = dict(surviving_files)
        missing = [entry for entry in self._before_power_cut if entry.link not in existing_names]
        for entry in missing:
            path = self._store / entry.path
            if entry.identity in path_by_file:
                _link_or_move(path_by_file[entry.identity], path, is_folder=entry.is_folder)
            else:
                _create_empty_like(entry, path)
                path_by_file[entry.identity] = path  # for further hard links to the same file

    def create(self, entry: Entry) -> bool:
        """Recreate, empty, a file or folder that a power cut has lost, and its lost parent folders.

        Return False for the root, and if one of the names now belongs to another file.
        """
        folder_id = entry.parent
        if folder_id is None or not self._ensure_folder(folder_id):
            return False
        path = self.paths[folder_id] / entry.path.name
        if os.path.lexists(self._store / path):
            return False
        _create_empty_like(entry, self._store / path)
        self.paths[entry.identity] = path
        return True

    def _ensure_folder(self, folder_id: Identity) -> bool:
        """Recreate a folder if the power cut has lost it. Return whether it exists now."""
        if folder_id in self.paths:
            return True
        lost_folder = self.written_files[folder_id]
        return self.create(lost_folder)

    def lost_changes(self) -> list[Change]:
        """Return the creations, new names and removals that a power cut has undone, by comparing the entries before and
        after it. The result does not apply after `redo_all`."""
        return [*self._undone_additions(), *self._undone_removals()]

    def _undone_additions(self) -> list[Change]:
        """Return the creations, renames and hard links that the power cut has undone, each with when it was made."""
        undone = []
        surviving_names = {entry.link for entry in self._after_power_cut}  # (folder, name, inode)
        for entry in self._before_power_cut:
            is_file_lost = entry.identity not in self.paths  # `paths` has the existing files, by inode (`identity`)
            if is_file_lost:
                undone.append(creation(entry))
            elif entry.link not in surviving_names and not self._is_recreated_name(entry):
                # A rename or link updates the file's ctime, so it was made no later than that.
                undone.append(Change(f"the new name {entry.path}", earliest_ns=0, latest_ns=entry.status.st_ctime_ns))
        return undone

    def _is_recreated_name(self, entry: Entry) -> bool:
        """Return whether the power cut lost an entry's file, and this entry is the first of the file's hard links.

        A lost file is recreated under that first name only.
        """
        first_hard_link = self.written_files[entry.identity]  # by inode, from before the cut
        return entry.identity not in self.durable_files and entry is first_hard_link

    def _undone_removals(self) -> list[Change]:
        """Return the deletions that the power cut has undone: the names that exist after it, but not just before it.

        A deletion's exact time is unknown. It updated its folder's mtime, so it lies between 0 and that mtime.
        """
        names_before = {entry.link for entry in self._before_power_cut}  # (folder, name, inode)
        reappeared = [entry for entry in self._after_power_cut if entry.link not in names_before]
        undone = []
        for entry in reappeared:
            folder_before = self.written_files.get(entry.parent or entry.identity)  # the root counts as its own folder
            if folder_before is not None:  # None: the whole folder had been deleted, which is a change of its own
                undone.append(
                    Change(f"the removal of {entry.path}", earliest_ns=0, latest_ns=folder_before.status.st_mtime_ns)
                )
        return undone

    def remove_unsynced(self, state: CrashState, unsynced: UnsyncedChanges) -> list[Path]:
        """Delete the unsynced names that the simulated crash `state` loses, and return their paths.

        Call this last, since `self.paths` still lists the deleted files afterwards.
        """
        removed = []
        for entry in self._entries_to_lose(state, unsynced):
            path = self._store / entry.path
            if os.path.lexists(path):  # it may have gone with its folder
                _delete(path, is_folder=entry.is_folder)
                removed.append(entry.path)
        return removed

    def _entries_to_lose(self, state: CrashState, unsynced: UnsyncedChanges) -> list[Entry]:
        """Choose at random which unsynced directory entries to delete, although they have survived the power cut.

        POSIX allows the loss of any name whose folder was not synced. A folder is spared if a synced file was moved
        into it, since that file must survive. Each draw is seeded by `state` and the entry's position.
        """
        at_risk = self._unsynced_survivors(unsynced)
        spared_folders = self._folders_with_moved_content(unsynced)
        candidates = {position: entry for position, entry in enumerate(at_risk) if entry.identity not in spared_folders}
        return [entry for position, entry in candidates.items() if loses_committed_name(state, position)]

    def _unsynced_survivors(self, unsynced: UnsyncedChanges) -> list[Entry]:
        """Return the entries that exist before and after the power cut, although their names were never synced."""
        links_before_cut = {entry.link for entry in self._before_power_cut}  # (folder, name, inode)
        survivors = []
        for entry in self._after_power_cut:
            if entry.parent is not None and entry.link in links_before_cut:
                folder_inode, _ = entry.parent
                if unsynced.has_name(folder_inode, os.fsencode(entry.path.name)):
                    survivors.append(entry)
        return survivors

    def _folders_with_moved_content(self, unsynced: UnsyncedChanges) -> set[Identity]:
        """Return the folders into which a synced file was moved (`unsynced.destinations`), and all their ancestors.

        A simulated crash must keep them, or it would lose that file. A folder is identified by (inode, generation).
        """
        kept: set[Identity] = set()
        for entry in reversed(self._after_power_cut):  # all files and folders, children before their parents
            if entry.parent is not None:  # the root has none
                parent_inode, _ = entry.parent
                parent_got_synced_file = parent_inode in unsynced.destinations
                if parent_got_synced_file or entry.identity in kept:  # a kept folder keeps its parent, too
                    kept.add(entry.parent)
        return kept


def creation(entry: Entry) -> Change:
    """Return the creation of an entry's file, with the earliest and the latest time at which it can have happened."""
    latest_ns = entry.born_ns or entry.status.st_ctime_ns  # an unknown birth time is 0
    return Change(f"the creation of {entry.path}", earliest_ns=entry.born_ns, latest_ns=latest_ns)


def _link_or_move(source: Path, name: Path, *, is_folder: bool) -> None:
    """Make a file available under a further name. A folder is moved, since it cannot have hard links."""
    if is_folder:
        source.rename(name)
    else:
        os.link(source, name, follow_symlinks=False)


def _delete(path: Path, *, is_folder: bool) -> None:
    if is_folder:
        shutil.rmtree(path)
    else:
        path.unlink()


def _create_empty_like(entry: Entry, path: Path) -> None:
    """Make a file of the entry's type, with its owner and permissions."""
    if entry.is_folder:
        path.mkdir()
    elif entry.target:
        path.symlink_to(entry.target)
    else:
        os.mknod(path, entry.status.st_mode, entry.status.st_rdev)
    os.chown(path, entry.status.st_uid, entry.status.st_gid, follow_symlinks=False)
    if not entry.target:
        path.chmod(stat.S_IMODE(entry.status.st_mode))


# --- Decides whether the changes of names that a crash state keeps are those that a journal can have kept. Pure.
#
# ext4 and XFS commit the creation, renaming and deletion of files, and their new lengths, in the order in which these
# happened. So a state that keeps one of them and lacks an earlier one is allowed only by POSIX.


@dataclass(frozen=True, slots=True)
class Change:
    """An unsynced change of a name or a length, such as "the creation of log/7", and between which times it came."""

    description: str
    earliest_ns: int
    latest_ns: int


def judge_order(kept: Sequence[Change], lost: Sequence[Change]) -> tuple[Arises, str]:
    """Return where a crash can keep these changes and lose those, and the reason unless it is on ext4 or XFS."""
    if not kept or not lost:
        return Arises.ON_EXT4_OR_XFS, ""
    newer = max(kept, key=lambda change: change.earliest_ns)
    older = min(lost, key=lambda change: change.latest_ns)
    if older.latest_ns < newer.earliest_ns:
        return Arises.BY_POSIX, f"it keeps {newer.description}, and loses {older.description}, which came earlier"
    newer = max(kept, key=lambda change: change.latest_ns)
    older = min(lost, key=lambda change: change.earliest_ns)
    if newer.latest_ns < older.earliest_ns:
        return Arises.ON_EXT4_OR_XFS, ""
    return Arises.PERHAPS, f"it keeps {newer.description}, and loses {older.description}, which may have come earlier"
