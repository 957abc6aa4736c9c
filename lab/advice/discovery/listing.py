"""Loads the files that may describe a cluster from the folder, file or standard input that the user has named."""

import io
import os
import posixpath
import re
import stat
import sys
import tempfile
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from checkers.text.decoding import ZERO_BYTES
from lab.advice.advisors import advisor_named, readers, recognized_systems
from lab.advice.config_parsing.unwrapping import SourceFiles
from lab.advice.discovery.layout import folder_environment
from lab.errors import PlanError
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.text_files import BACKUPS, TextFile, decoded_file, text_file

STDIN: Final = Path("-")
MIB: Final = 1 << 20
PATHS_MAX: Final = 200_000
FILE_MAX: Final = 64 * MIB
TOTAL_MAX: Final = 256 * MIB
WRITTEN_MAX: Final = MIB
"""Of a file that people write. Of any larger one, this much is searched for signs of a broker before it is loaded."""
LEVELS_MAX: Final = 4  # how far above a source its chart or compose file is looked for
WRITTEN: Final = (".conf", ".properties")
YAML: Final = (".yaml", ".yml")

_SWITCHED_OFF: Final = (
    "disabled",
    "disable",
    "off",
    "inactive",
    "unused",
    "ignore",
    "ignored",
    "skip",
    "deleted",
    "removed",
)
_NOT_APPLIED: Final = (*BACKUPS, ".backup", ".bkp", ".rej", *(f".{word}" for word in _SWITCHED_OFF), "_disabled")
_SKIPPED_FOLDERS: Final = re.compile(
    r"\.(?:git|hg|svn|venv|tox|idea|vscode|terraform|gradle|next|\w*cache|\..*)|node_modules|__pycache__|site-packages"
    r"|bazel-.*"
)
_OTHER_CONTENT: Final = re.compile(
    r"\.(?:java|kts?|scala|groovy|gradle|go|rs|[ch]|cc|[ch]pp|cs|swift|dart|py[ci]?|ipynb|rb|php|pl|lua|erl|exs?|clj"
    r"|[cm]?[jt]sx?|vue|svelte|s?css|less|map|html?|download|xml|xsd|sql|proto|mdx?|markdown|rst|adoc|po|tsv|lock"
    r"|sum|patch|diff|snap|svg|png|jpe?g|gif|ico|webp|pdf|docx?|xlsx?|[ot]tf|woff2?|mp[34]|zip|t?gz|xz|bz2|tar|[jw]ar"
    r"|rpm|deb|class|so|dll|exe|pem|crt|key|jks|p12|rdb|aof|tfstate)$",
    re.IGNORECASE,
)
_YAML_MARK: Final = re.compile(
    r"""(?:\A|[\r\n])(?:[ -]*["']?apiVersion["']? *:|services:|\w+: *(?:\|-?)?\r?\n +[a-z])"""
)
_COMPOSE_KEY: Final = re.compile(r"""(?:\A|[\r\n])["']?(?:services|include)["']?\s*:""")


@dataclass(slots=True)
class Listing:
    """What a source holds. The ``names`` include programs, pictures and archives, which are not opened."""

    source: Path
    names: list[str] = field(default_factory=list)
    files: list[TextFile] = field(default_factory=list)
    unloaded: dict[str, str] = field(default_factory=dict)  # why, for each file that may describe brokers
    is_single: bool = False  # the user has named the file, so it counts whatever it is called

    @property
    def title(self) -> str:
        """The name of the cluster in results."""
        if is_stream(self.source):
            return "stdin"
        return self.source.resolve().name if self.source.is_dir() else self.source.stem

    def apply_edits(self, edited: Mapping[Path, bytes]) -> None:
        """Replace the content of files in memory, without writing to disk. ``edited`` maps resolved paths to the new
        content. A file that the listing lacks, such as an included one from another folder, is added."""
        paths = [file.path.resolve() for file in self.files]
        self.files = [
            decoded_file(edited[path], file.name, file.path) if path in edited else file
            for file, path in zip(self.files, paths, strict=True)
        ]
        self.files += [decoded_file(raw, path.name, path) for path, raw in edited.items() if path not in paths]


def load_listing(source: Path) -> Listing:
    """Load the files of a folder, a single file or a pipe. For a compose file, also load those that it mounts. Raises
    PlanError beyond a limit of size."""
    if is_stream(source):
        file = _read_stream_as_file(source)
        return Listing(source, [file.name], [file], is_single=True)
    listing = Listing(source, is_single=not source.is_dir())
    _load_files(listing, [(source.name, str(source))] if listing.is_single else [*_walk(source, "")])
    if listing.is_single and listing.files and is_compose(listing.files[0]):
        listing.is_single = False
        _load_mounted_files(listing, listing.files[0])
    return listing


def _load_mounted_files(listing: Listing, compose: TextFile) -> None:
    """Add to the listing of a single compose file its .env, and the files and folders that it refers to."""
    for name in sorted({".env", *mounted_names(compose)}):
        path = listing.source.parent / name
        if path.is_dir():
            entries = [*_walk(path, f"{name}/")]
        else:
            entries = [(name, str(path))] if path.is_file() else []
        known = set(listing.names)
        _load_files(listing, [entry for entry in entries if entry[0] not in known])


def is_stream(source: Path) -> bool:
    """Return whether a source is standard input, or the pipe that a shell makes of ``<(command)``."""
    return source in (STDIN, Path("/dev/stdin")) or (source.parent == Path("/dev/fd") and source.exists())


def is_compose(file: TextFile) -> bool:
    """Return whether a file is YAML with services, unlike that of Spring or Kubernetes."""
    has_word = file.name.lower().endswith(YAML) and ("services" in file.text or "include" in file.text)
    return has_word and _COMPOSE_KEY.search(file.text) is not None


def mounted_names(compose: TextFile) -> set[str]:
    """Return the names of the files and folders to which a compose file refers."""
    paths = re.findall(r"""(?<=[\s"'\[,])(?:(?:\.\.?/)+\.?\w[\w./-]*|[\w./-]*\.(?:env|ya?ml)\b)""", compose.text)
    folder = posixpath.dirname(compose.name)
    return {posixpath.normpath(posixpath.join(folder, path)) for path in paths if not path.startswith("/")}


def mounting_files(source: Path, mounted: Collection[Path]) -> Iterator[TextFile]:
    """Yield the compose files in the folders above a source, within its repository, that mount one of the files
    ``mounted`` or its folder."""
    targets = {target for path in mounted for target in (path.resolve(), path.resolve().parent)}
    subfolder = source.resolve()
    for folder in subfolder.parents[:LEVELS_MAX]:
        if (subfolder / ".git").exists():
            return
        for path in sorted(folder.glob("*compose*.y*ml")):
            file = text_file(path, str(path)) if path.is_file() and os.access(path, os.R_OK) else None
            if file is not None and not targets.isdisjoint(map(Path, mounted_names(file))):
                yield replace(file, name=os.path.relpath(path))
        subfolder = folder


def names_below(folder: Path) -> list[str]:
    """Return the relative paths of the files below a folder, without opening any. Hidden files, backups and the folders
    of tools are skipped."""
    return [name for name, _ in _walk(folder, "")]


def _walk(folder: Path, prefix: str) -> Iterator[tuple[str, str]]:
    """Yield the name, with ``prefix`` in front, and the path of each file below a folder. Hidden files, backups and
    disabled files are skipped. Raises PlanError beyond `PATHS_MAX`."""
    count = 0
    for parent, folders, names in os.walk(folder, followlinks=True):
        folders[:] = [name for name in folders if _should_enter(Path(parent, name), folder)]
        if (count := count + len(names) + 1) > PATHS_MAX:
            raise PlanError(f"{folder} holds more than {PATHS_MAX:,} files; name the folder of the cluster")
        below = f"{os.path.relpath(parent, folder)}/".removeprefix("./")
        for name in names:
            if (name.startswith(".env") or not name.startswith(".")) and not name.lower().endswith(_NOT_APPLIED):
                yield f"{prefix}{below}{name}", f"{parent}/{name}"


def _should_enter(folder: Path, top: Path) -> bool:
    """Return whether the search for files below ``top`` goes into a folder. Folders of tools and caches are skipped.

    A symbolic link is followed, unless it leads to a folder above itself, or to files that the search finds anyway and
    that already apply to the link's environment, such as "prod".
    """
    if _SKIPPED_FOLDERS.fullmatch(folder.name):
        return False
    if not folder.is_symlink():
        return True
    target = folder.resolve()
    if any(above.resolve().is_relative_to(target) for above in folder.parents):
        return False
    if not target.is_relative_to(top.resolve()):
        return True
    target_name = target.relative_to(top.resolve())
    link_name = folder.relative_to(top)
    is_hidden = any(map(_SKIPPED_FOLDERS.fullmatch, target_name.parts))
    return is_hidden or folder_environment(str(target_name)) not in ("", folder_environment(str(link_name)))


def _load_files(listing: Listing, paths: list[tuple[str, str]]) -> None:
    """Add files, given by name and path, to a listing. All are named, but only those that may describe brokers are
    loaded. Raises PlanError beyond `TOTAL_MAX`."""
    total = 0
    for name, path in sorted(paths, key=lambda pair: pair[0].split("/")):
        listing.names.append(name)
        if _OTHER_CONTENT.search(name) and not listing.is_single:
            continue
        try:
            file = _load_file(listing, name, Path(path))
        except OSError as error:
            if listing.is_single or name.lower().endswith((*WRITTEN, *YAML, ".json", ".txt")):
                listing.unloaded[name] = f"it cannot be read ({error.strerror}); name a folder with a readable copy"
            continue
        if file is not None:
            listing.files.append(file)
            total += len(file.text)
        if total > TOTAL_MAX:
            limit = f"more than {TOTAL_MAX // MIB} MiB of text"
            raise PlanError(f"{listing.source} holds {limit}; name the folder of the cluster")


def _load_file(listing: Listing, name: str, path: Path) -> TextFile | None:
    """Return the text of a file; None if it is binary, too large, or large and not about brokers. If such a file may
    describe brokers, note the reason in `Listing.unloaded`. Raises OSError."""
    if not path.is_file():
        if name.endswith(WRITTEN) and _names_system(name):
            listing.unloaded[name] = "it links to no file; put a copy of the file in its place"
        return None
    size = path.stat().st_size
    with path.open("rb") as stream:
        head = decoded_file(stream.read(min(size, WRITTEN_MAX)), name, path)
    if "\0" in head.text:
        letters = replace(head, text=head.text.replace("\0", ""))
        if name.lower().endswith((*YAML, ".json", ".txt")) and (
            _can_be_unwrapped(letters) or recognized_systems([letters])
        ):
            listing.unloaded[name] = ZERO_BYTES
        elif name.endswith(WRITTEN) and (_names_system(name) or recognized_systems([letters])):
            listing.unloaded[name] = f"it is damaged or encrypted, or {ZERO_BYTES}"
        return None
    if size <= WRITTEN_MAX:
        return head
    limit = WRITTEN_MAX if name.lower().endswith(WRITTEN) else FILE_MAX
    if not listing.is_single and not _may_describe_brokers(head):
        return None
    if size > limit:
        sizes = f"it has {size / MIB:.1f} MiB, and the limit for such a file is {limit // MIB} MiB"
        listing.unloaded[name] = f"{sizes}; name a folder with only the part about one cluster or topic"
        return None
    return decoded_file(path.read_bytes(), name, path)


def _names_system(name: str) -> bool:
    """Return whether the base name of a file has the name of a known system."""
    return any(reader.signs.is_named_in(posixpath.basename(name)) for reader in readers().values())


def _may_describe_brokers(head: TextFile) -> bool:
    """Return whether the beginning of a large file is that of settings, a manifest or a dump, and not of a log."""
    if head.name.lower().endswith(WRITTEN) or "apiVersion" in head.text:
        return True
    if re.match(r"\W?\d{4}[-/]\d\d[-/]\d\d", head.text):
        return False
    return _names_system(head.name) or _can_be_unwrapped(head) or bool(recognized_systems([head]))


def _can_be_unwrapped(head: TextFile) -> bool:
    """Return whether any system recognizes the beginning of a large file as a manifest, a compose file or a dump."""
    source = SourceFiles([head])
    try:
        return any(any(unwrap(source)) for system in readers() for unwrap in advisor_named(system).unwrappers)
    except FormatError:  # only its beginning is here
        return True


def _read_stream_as_file(source: Path) -> TextFile:
    """Return the content of a pipe as a file, named stdin.json, stdin.yaml or stdin.txt by its look. Raises PlanError
    if it is empty or too large."""
    raw = _read_stream(source)
    if len(raw) > FILE_MAX:
        limit = f"more than the limit of {FILE_MAX // MIB} MiB"
        raise PlanError(f"standard input has {limit}; print only the resources of one namespace or release")
    text = decoded_file(raw, "", source).text
    if not text.strip():
        raise PlanError("standard input is empty; run the command in front of the pipe alone to see why")
    if re.match(r"\s*(?:\[\s*)?(?:\{\s*)\"|\s*\[\s*[\"[]", text):
        name = "stdin.json"
    elif _YAML_MARK.search(text):
        name = "stdin.yaml"
    else:
        name = "stdin.txt"
    return decoded_file(raw, name, Path(name))


def _read_stream(source: Path) -> bytes:
    """Return the content of a pipe, and replace the pipe with an unnamed file that has the same content. That is needed
    since the lab reads its source again after it has restarted itself in a namespace."""
    try:
        descriptor = int(source.name) if source.name.isdecimal() else sys.stdin.fileno()
    except io.UnsupportedOperation:  # a program has put a buffer in place of standard input
        sys.stdin.seek(0)
        return sys.stdin.read(FILE_MAX + 1).encode()
    if os.isatty(descriptor):
        raise PlanError("- stands for standard input, as in: helm template CHART | lab assess -")
    if not stat.S_ISREG(os.fstat(descriptor).st_mode):
        with os.fdopen(os.dup(descriptor), "rb") as pipe, tempfile.TemporaryFile() as copy:
            copy.write(pipe.read(FILE_MAX + 1))
            copy.seek(0)
            os.dup2(copy.fileno(), descriptor)
    return os.pread(descriptor, FILE_MAX + 1, 0)
