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
        self._store = store
        self._before_cut = written
        self._after_cut = entries_of(store)
        self.written_files = by_identity(written)
        self.durable_files = by_identity(self._after_cut)
        self.paths = {identity: entry.path for identity, entry in self.durable_files.items()}
        """One present path of each file and folder."""

    def redo_all(self) -> None:
        """Repeat the deletions, renames, links and creations that the power cut has undone."""
        temporary_folder = Path(tempfile.mkdtemp(dir=self._store))
        unchanged_links = {entry.link for entry in self._before_cut} & {entry.link for entry in self._after_cut}
        path_by_file = self._move_aside(unchanged_links, temporary_folder)
        self._restore_names(unchanged_links, path_by_file)
        shutil.rmtree(temporary_folder)
        self.paths = {identity: entry.path for identity, entry in self.written_files.items()}

    def _move_aside(self, staying: set[_Link], aside: Path) -> dict[Identity, Path]:
        """Move all names but the `staying` ones into the temporary folder `aside`, and return each file's path there.
        A file that stays and needs a further name gets a hard link there."""
        getting_a_name = {entry.identity for entry in self._before_cut if entry.link not in staying}
        sources: dict[Identity, Path] = {}
        for number, old in enumerate(reversed(self._after_cut)):  # the content of a folder comes before the folder
            if old.link not in staying:
                sources[old.identity] = (self._store / old.path).rename(aside / str(number))
            elif old.identity in getting_a_name:
                sources[old.identity] = aside / str(number)
                os.link(self._store / old.path, sources[old.identity], follow_symlinks=False)
        return sources

    def _restore_names(self, staying: set[_Link], sources: dict[Identity, Path]) -> None:
        """Create each name from before the power cut, apart from the `staying` ones, which exist. Its file comes from
        `sources`, or is created empty if the cut has lost it."""
        for entry in self._before_cut:
            if entry.link in staying:
                continue
            path = self._store / entry.path
            if entry.identity not in sources:
                _make_empty(entry, path)
                sources[entry.identity] = path
            elif entry.is_folder:
                sources[entry.identity].rename(path)
            else:
                os.link(sources[entry.identity], path, follow_symlinks=False)

    def create(self, entry: Entry) -> bool:
        """Recreate, empty, a file or folder that a power cut has lost, and its lost parent folders. Return False if one
        of their names now belongs to another file."""
        if entry.parent is None:
            return False
        has_folder = entry.parent in self.paths or self.create(self.written_files[entry.parent])
        if not has_folder:
            return False
        path = self.paths[entry.parent] / entry.path.name
        if os.path.lexists(self._store / path):
            return False
        _make_empty(entry, self._store / path)
        self.paths[entry.identity] = path
        return True

    def lost_changes(self) -> list[Change]:
        """Return the creations, new names and removals that a power cut has undone, by comparing the entries before and
        after it. The result does not apply after `redo_all`."""
        return [*self._undone_additions(), *self._undone_removals()]

    def _undone_additions(self) -> list[Change]:
        """Return a change for each file that the power cut has lost, and for each lost rename or hard link."""
        changes = []
        durable_links = {entry.link for entry in self._after_cut}
        for entry in self._before_cut:
            was_created = entry.identity not in self.durable_files and entry is self.written_files[entry.identity]
            if entry.identity not in self.paths:
                changes.append(creation(entry))
            elif entry.link not in durable_links and not was_created:
                changes.append(Change(f"the new name {entry.path}", 0, entry.status.st_ctime_ns))
        return changes

    def _undone_removals(self) -> list[Change]:
        """Return a change for each deleted name that the power cut has brought back, unless its folder was deleted."""
        changes = []
        links_before_cut = {entry.link for entry in self._before_cut}
        for old in self._after_cut:
            folder = self.written_files.get(old.parent or old.identity)
            if old.link not in links_before_cut and folder is not None:
                changes.append(Change(f"the removal of {old.path}", 0, folder.status.st_mtime_ns))
        return changes

    def remove_unsynced(self, state: CrashState, unsynced: UnsyncedChanges) -> list[Path]:
        """Delete names that survived the power cut although their folder was not synced, and return their paths.

        The simulated crash `state` decides which of them are lost. Call this last, since it outdates `paths`.
        """
        at_risk = self._unsynced_survivors(unsynced)
        kept_folders = self._folders_with_moved_content(unsynced)
        removed = []
        for rank, entry in enumerate(at_risk):
            path = self._store / entry.path
            if entry.identity in kept_folders or not loses_committed_name(state, rank) or not os.path.lexists(path):
                continue
            if entry.is_folder:
                shutil.rmtree(path)
            else:
                path.unlink()
            removed.append(entry.path)
        return removed

    def _unsynced_survivors(self, unsynced: UnsyncedChanges) -> list[Entry]:
        """Return the entries that exist before and after the power cut, although their names were never synced."""
        links_before_cut = {entry.link for entry in self._before_cut}
        survivors = []
        for entry in self._after_cut:
            if entry.parent is not None and entry.link in links_before_cut:
                folder_inode, _ = entry.parent
                if unsynced.has_name(folder_inode, os.fsencode(entry.path.name)):
                    survivors.append(entry)
        return survivors

    def _folders_with_moved_content(self, unsynced: UnsyncedChanges) -> set[Identity]:
        """Return the folders into which a synced file was moved, and their ancestors. A simulated crash must keep them,
        since it would otherwise have to restore the file's old name."""
        folders: set[Identity] = set()
        for entry in reversed(self._after_cut):  # the content of a folder comes before the folder
            if entry.parent is None:
                continue
            parent_inode, _ = entry.parent
            if entry.identity in folders or parent_inode in unsynced.destinations:
                folders.add(entry.parent)
        return folders


def creation(entry: Entry) -> Change:
    """Return the change that has created the file of this entry."""
    return Change(f"the creation of {entry.path}", entry.born_ns, entry.born_ns or entry.status.st_ctime_ns)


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
