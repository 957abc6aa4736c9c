"""Changes the names in a store after a power cut to those of a crash state."""

from __future__ import annotations

import os
import shutil
import stat
import tempfile
from collections.abc import Sequence
from pathlib import Path

from lab.cluster.failing.unsynced_changes import UnsyncedChanges
from lab.cluster.storage.crash_states import loses_committed_name
from lab.cluster.storage.journal_order import Change
from lab.cluster.storage.store_entries import Entry, Identity, by_identity, entries_of
from nemesis.world import CrashState

_Link = tuple[Identity | None, str, Identity]
"""A folder, a name in it, and the file with that name; see `Entry.link`."""


class StoreNames:
    """The names in ``store`` after a cut, before which it had the entries ``written``. Methods raise OSError."""

    def __init__(self, store: Path, written: Sequence[Entry]) -> None:
        """Compare a node's folder across a power cut: `written` is what it had before, and durable what it has now.

        Files are indexed by their identity (their inode), which a rename does not change.
        """
        self._store = store
        self._before_power_cut = written
        self._after_power_cut = entries_of(store)
        self.written_files = by_identity(written)
        self.durable_files = by_identity(self._after_power_cut)
        self.paths = {identity: entry.path for identity, entry in self.durable_files.items()}
        """One present path of each file and folder."""

    def redo_all(self) -> None:
        """Repeat the deletions, renames, links and creations that the power cut has undone."""
        temporary_folder = Path(tempfile.mkdtemp(dir=self._store))
        unchanged_links = {entry.link for entry in self._before_power_cut} & {
            entry.link for entry in self._after_power_cut
        }
        path_by_file = self._move_aside(unchanged_links, temporary_folder)
        self._restore_names(unchanged_links, path_by_file)
        shutil.rmtree(temporary_folder)
        self.paths = {identity: entry.path for identity, entry in self.written_files.items()}

    def _move_aside(self, staying: set[_Link], aside: Path) -> dict[Identity, Path]:
        """Clear the store of all names but the `staying` ones. Return each file's path in the temporary folder `aside`.

        An entry's `link` is its name in a folder, and its `identity` the file with that name.
        """
        files_with_lost_name = {entry.identity for entry in self._before_power_cut if entry.link not in staying}
        path_by_file: dict[Identity, Path] = {}
        for number, entry in enumerate(reversed(self._after_power_cut)):  # a folder's content comes before the folder
            path = self._store / entry.path
            if entry.link not in staying:
                path_by_file[entry.identity] = path.rename(aside / str(number))
            elif entry.identity in files_with_lost_name:  # it keeps this name, and will get a second one
                path_by_file[entry.identity] = aside / str(number)
                os.link(path, path_by_file[entry.identity], follow_symlinks=False)
        return path_by_file

    def _restore_names(self, existing_names: set[_Link], surviving_files: dict[Identity, Path]) -> None:
        """Create each missing name from before the power cut. A file that has not survived is created empty."""
        path_by_file = dict(surviving_files)
        missing = [entry for entry in self._before_power_cut if entry.link not in existing_names]
        for entry in missing:
            path = self._store / entry.path
            if entry.identity in path_by_file:
                _give_name(path_by_file[entry.identity], path, is_folder=entry.is_folder)
            else:
                _make_empty(entry, path)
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
        _make_empty(entry, self._store / path)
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
        """Return the creations, renames and hard links that the power cut has undone."""
        undone = []
        surviving_names = {entry.link for entry in self._after_power_cut}
        for entry in self._before_power_cut:
            is_file_lost = entry.identity not in self.paths
            if is_file_lost:
                undone.append(creation(entry))
            elif entry.link not in surviving_names and not self._is_recreated_name(entry):
                undone.append(Change(f"the new name {entry.path}", earliest_ns=0, latest_ns=entry.status.st_ctime_ns))
        return undone

    def _is_recreated_name(self, entry: Entry) -> bool:
        """Return whether the power cut lost an entry's file, and this is the name that `create` restores."""
        main_entry = self.written_files[entry.identity]
        return entry.identity not in self.durable_files and entry is main_entry

    def _undone_removals(self) -> list[Change]:
        """Return a change for each deleted name that the power cut has brought back, unless its folder was deleted."""
        names_before = {entry.link for entry in self._before_power_cut}
        reappeared = [entry for entry in self._after_power_cut if entry.link not in names_before]
        undone = []
        for entry in reappeared:
            folder = self.written_files.get(entry.parent or entry.identity)  # the root counts as its own folder
            if folder is not None:
                undone.append(
                    Change(f"the removal of {entry.path}", earliest_ns=0, latest_ns=folder.status.st_mtime_ns)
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
        """Return the unsynced names that survived the power cut, and that the crash `state` picks by their position."""
        at_risk = self._unsynced_survivors(unsynced)
        folders_with_synced_files = self._folders_with_moved_content(unsynced)
        unprotected = {
            position: entry for position, entry in enumerate(at_risk) if entry.identity not in folders_with_synced_files
        }
        return [entry for position, entry in unprotected.items() if loses_committed_name(state, position)]

    def _unsynced_survivors(self, unsynced: UnsyncedChanges) -> list[Entry]:
        """Return the entries that exist before and after the power cut, although their names were never synced."""
        links_before_cut = {entry.link for entry in self._before_power_cut}
        survivors = []
        for entry in self._after_power_cut:
            if entry.parent is not None and entry.link in links_before_cut:
                folder_inode, _ = entry.parent
                if unsynced.has_name(folder_inode, os.fsencode(entry.path.name)):
                    survivors.append(entry)
        return survivors

    def _folders_with_moved_content(self, unsynced: UnsyncedChanges) -> set[Identity]:
        """Return the folders into which a synced file was moved, and their ancestors. A simulated crash must keep them,
        since it would otherwise have to restore the file's old name."""
        kept: set[Identity] = set()
        for entry in reversed(self._after_power_cut):  # children first, so that a kept folder keeps its parent
            if entry.parent is not None:
                parent_inode, _ = entry.parent
                parent_got_synced_file = parent_inode in unsynced.destinations
                if parent_got_synced_file or entry.identity in kept:
                    kept.add(entry.parent)
        return kept


def creation(entry: Entry) -> Change:
    """Return the creation of an entry's file, with the earliest and the latest time at which it can have happened."""
    latest_ns = entry.born_ns or entry.status.st_ctime_ns  # an unknown birth time is 0
    return Change(f"the creation of {entry.path}", earliest_ns=entry.born_ns, latest_ns=latest_ns)


def _give_name(source: Path, name: Path, *, is_folder: bool) -> None:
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


def _make_empty(entry: Entry, path: Path) -> None:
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
