"""Seeded sequences of file operations, which know what they have synced and what they have changed since."""

import os
from dataclasses import dataclass

PAGE = 4096
SECTOR = 512
SYMBOLIC = "a symbolic link"


@dataclass(eq=False)
class File:
    synced: bytes
    written: bytes
    truncated_to: int | None = None

    def histories(self):
        """Return the lists of versions that share their blocks on the disk, each with the oldest first."""
        length = self.truncated_to
        if length is None:
            return [[self.synced, self.written]]
        truncated = self.synced[:length]
        in_place = min(length + -length % PAGE, len(self.synced))
        with_old_length = [padded(version, in_place) + self.synced[in_place:] for version in (truncated, self.written)]
        return [[truncated, self.written], [self.synced, *with_old_length]]


def padded(data, length):
    return data[:length].ljust(length, b"\0")


def fsync(path):
    descriptor = os.open(path, os.O_RDONLY)
    os.fsync(descriptor)
    os.close(descriptor)


def contents(folder):
    """Return the content of each file below a folder, by its relative path."""
    return {
        str(path.relative_to(folder)): SYMBOLIC if path.is_symlink() else path.read_bytes()
        for path in folder.glob("*/*")
    }


class Sequence:
    """The operations in one folder. `namings` has its files by their paths, after each change of a name."""

    def __init__(self, folder, rng):
        self.folder = folder
        self.rng = rng
        self.files = {}
        self.subfolders = ["a", "b"]
        self.has_synced_names = True
        for name in self.subfolders:
            (folder / name).mkdir(parents=True)
        for _ in range(4):
            self.create()
        self.change()
        for file in self.regular_files().values():
            file.synced = file.written
            file.truncated_to = None
        self.namings = [dict(self.files)]

    def sync(self, *, with_folders):
        self.has_synced_names = with_folders
        folders = [*self.subfolders, ".", ".."] if with_folders else []
        for name in (*self.regular_files(), *folders):
            fsync(self.folder / name)

    def change(self):
        """Change most files once, and then some names."""
        self.namings = [dict(self.files)]
        names = {file: name for name, file in self.regular_files().items()}
        for file, name in names.items():
            if operation := self.rng.choice((None, self.append, self.overwrite, self.rewrite, self.shorten)):
                operation(self.folder / name, file)
                file.written = (self.folder / name).read_bytes()
        operations = (self.create, self.link, self.symlink, self.rename, self.replace, self.delete, self.rename_folder)
        for operation in self.rng.choices(operations, k=3):
            if self.regular_files():
                operation()
                self.namings.append(dict(self.files))

    def regular_files(self):
        return {name: file for name, file in self.files.items() if file is not SYMBOLIC}

    def data(self):
        length = self.rng.randint(1, self.rng.choice((100, 5000)))
        return self.rng.randbytes(length).replace(b"\0", b"\1")

    def old_name(self):
        return self.rng.choice(list(self.regular_files()))

    def new_name(self):
        return f"{self.rng.choice(self.subfolders)}/{self.rng.getrandbits(40)}"

    def append(self, path, _):
        with path.open("ab") as opened:
            opened.write(self.data())

    def overwrite(self, path, file):
        with path.open("r+b") as opened:
            opened.seek(self.rng.randrange(len(file.written)))
            opened.write(self.data())

    def rewrite(self, path, file):
        file.truncated_to = 0
        path.write_bytes(self.data())

    def shorten(self, path, file):
        file.truncated_to = self.rng.randrange(len(file.written))
        os.truncate(path, file.truncated_to)
        self.append(path, file)

    def create(self):
        name = self.new_name()
        self.files[name] = File(b"", self.data())
        (self.folder / name).write_bytes(self.files[name].written)

    def link(self):
        old = self.old_name()
        new = self.new_name()
        os.link(self.folder / old, self.folder / new)
        self.files[new] = self.files[old]

    def symlink(self):
        name = self.new_name()
        (self.folder / name).symlink_to("elsewhere")
        self.files[name] = SYMBOLIC

    def rename(self):
        self.move(self.old_name(), self.new_name())

    def replace(self):
        self.move(self.old_name(), self.rng.choice(list(self.files)))

    def move(self, old, new):
        if self.files[old] is not self.files.get(new):
            (self.folder / old).rename(self.folder / new)
            self.files[new] = self.files.pop(old)

    def delete(self):
        name = self.old_name()
        (self.folder / name).unlink()
        del self.files[name]

    def rename_folder(self):
        old = self.subfolders.pop(0)
        new = f"{old}x"
        (self.folder / old).rename(self.folder / new)
        self.subfolders.append(new)
        self.files = {name.replace(f"{old}/", f"{new}/"): file for name, file in self.files.items()}
