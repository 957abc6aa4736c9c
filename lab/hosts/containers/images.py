"""Finds images by name, and unpacks each of them once into the user's cache.

They come from the archives in the folder that BROKERLAB_IMAGES names. Without that variable they come from the user's
Docker or Podman, which are only asked to inspect and to save. Nothing is pulled.

Reads the archives of ``docker save`` and ``podman save``, in Docker's layout or the OCI's.
"""

import contextlib
import fcntl
import hashlib
import itertools
import lzma
import os
import pwd
import re
import shutil
import tarfile
import tempfile
import zlib
from collections.abc import Iterator
from compression import zstd
from pathlib import Path
from typing import IO, Any, Final

import msgspec

from lab.container_spec import Image
from lab.errors import LabError, SetupError
from lab.hosts.containers.engines import IMAGES_VARIABLE, run_engine
from lab.hosts.containers.layers import BYTES_MAX, ZSTD_MAGIC, BoundedEntry, Unpacker, resolved
from lab.hosts.kernel.netns import is_machine_root
from lab.hosts.privileges.sudo_user import OPTION, sudo_user
from lab.permissions import PRIVATE, is_private, make_folders

JSON_BYTES_MAX: Final = 8 << 20
MANIFESTS_MAX: Final = 1000
ARCHITECTURE: Final = {"x86_64": "amd64", "aarch64": "arm64"}.get(os.uname().machine, os.uname().machine)
_NAME_KEYS: Final = ("io.containerd.image.name", "org.opencontainers.image.ref.name")
_DAMAGE: Final = (
    OSError, ValueError, KeyError, EOFError, OverflowError, RecursionError, msgspec.DecodeError, tarfile.TarError,
    zlib.error, lzma.LZMAError, zstd.ZstdError,
)  # fmt: skip


class HealthCheck(msgspec.Struct, rename="pascal", omit_defaults=True):
    """An image's HEALTHCHECK; times are in nanoseconds."""

    test: list[str] | None = None
    interval: int = 0
    timeout: int = 0
    start_period: int = 0
    start_interval: int = 0
    retries: int = 0


class Defaults(msgspec.Struct, rename="pascal"):
    """What an image sets for its containers."""

    entrypoint: list[str] | None = None
    cmd: list[str] | None = None
    env: list[str] | None = None
    user: str | None = None
    working_dir: str | None = None
    volumes: dict[str, Any] | None = None
    exposed_ports: dict[str, Any] | None = None
    stop_signal: str | None = None
    healthcheck: HealthCheck | None = None


class _Layers(msgspec.Struct):
    diff_ids: list[str]


class Configuration(msgspec.Struct):
    """The parts of an image's configuration that the lab uses."""

    rootfs: _Layers
    architecture: str = ARCHITECTURE
    os: str = "linux"
    config: Defaults | None = None


class Listed(msgspec.Struct, frozen=True):
    """One image in an archive."""

    names: list[str]
    id: str
    platform: str  # such as linux/amd64
    configuration: str  # this and the layers are names of files in the archive
    layers: list[str]


class _DockerManifest(msgspec.Struct, rename="pascal"):
    config: str
    layers: list[str]
    repo_tags: list[str] | None = None


class _Descriptor(msgspec.Struct):
    digest: str
    annotations: dict[str, str] | None = None

    @property
    def file(self) -> str:
        return "blobs/" + self.digest.replace(":", "/")


class _OciManifest(msgspec.Struct):
    """An index, which has `manifests`, or the manifest of one image."""

    manifests: list[_Descriptor] | None = None
    config: _Descriptor | None = None
    layers: list[_Descriptor] | None = None


class Archive:
    """A tar file, which may be compressed, or a folder with the same content. `opened` returns one."""

    def __init__(self, path: Path, tar: tarfile.TarFile | None) -> None:
        self._path = path
        self._tar = tar
        self._entries = {os.path.normpath(entry.name): entry for entry in tar or ()}

    def images(self) -> list[Listed]:
        """Return the images in the archive. Those of an OCI index are also named by the digests of their manifests."""
        found = []
        if self._has("manifest.json"):
            manifests = self._decoded("manifest.json", list[_DockerManifest])[:MANIFESTS_MAX]
            found = [self._listed(one.repo_tags or [], one.config, one.layers) for one in manifests]
        elif not self._has("index.json"):
            raise ValueError("it has neither manifest.json nor index.json; `docker save` writes one of them")
        return [*found, *self._indexed()]

    def unpack(self, image: Listed, folder: Path, *, keeps_owners: bool) -> None:
        """Write the image's files to ``folder/root``, and its configuration to ``folder/config.json``."""
        text = self._bytes(image.configuration)
        digests = msgspec.json.decode(text, type=Configuration).rootfs.diff_ids
        if _id(text) != image.id or len(digests) != len(image.layers):
            raise ValueError("its manifest and the image's configuration disagree")
        (folder / "root").mkdir()
        unpacker = Unpacker(folder / "root", keeps_owners=keeps_owners)
        for name, digest in zip(image.layers, digests, strict=True):
            with self._open(name) as layer:
                unpacker.apply(layer, digest)
        (folder / "config.json").write_bytes(text)

    def _indexed(self) -> Iterator[Listed]:
        left: list[tuple[str, list[str]]] = [("index.json", [])]
        for _ in range(MANIFESTS_MAX):
            if not left:
                return
            file, names = left.pop(0)
            if not self._has(file):  # an index also lists the platforms that were not pulled
                continue
            manifest = self._decoded(file, _OciManifest)
            for inner in manifest.manifests or ():
                own = [name for key in _NAME_KEYS if (name := (inner.annotations or {}).get(key))][:1]
                left.append((inner.file, [*names, *own, inner.digest]))
            if manifest.config is not None and self._has(manifest.config.file):
                with contextlib.suppress(msgspec.ValidationError):  # an attestation or another artifact
                    yield self._listed(names, manifest.config.file, [layer.file for layer in manifest.layers or ()])
        raise ValueError(f"it has more than {MANIFESTS_MAX} manifests, which is the limit")

    def _listed(self, names: list[str], file: str, layers: list[str]) -> Listed:
        text = self._bytes(file)
        configuration = msgspec.json.decode(text, type=Configuration)
        return Listed(names, _id(text), f"{configuration.os}/{configuration.architecture}", file, layers)

    def _decoded[T](self, name: str, kind: type[T]) -> T:
        return msgspec.json.decode(self._bytes(name), type=kind)

    def _bytes(self, name: str) -> bytes:
        with self._open(name) as file:
            data = file.read(JSON_BYTES_MAX + 1)
        if len(data) > JSON_BYTES_MAX:
            raise ValueError(f"its file {name!r} has more than {JSON_BYTES_MAX >> 20} MiB, which is the limit")
        return data

    def _has(self, name: str) -> bool:
        return resolved(self._path, name).is_file() if self._tar is None else os.path.normpath(name) in self._entries

    def _open(self, name: str) -> IO[bytes]:
        if self._has(name):
            if self._tar is None:
                return resolved(self._path, name).open("rb")
            if (file := self._tar.extractfile(self._entries[os.path.normpath(name)])) is not None:
                return file
        raise ValueError(f"it lacks the file {name!r}")


@contextlib.contextmanager
def opened(path: Path, origin: str, scratch: Path | None = None) -> Iterator[Archive]:
    """Open an archive. Whatever is wrong with it raises SetupError, in which it is called ``origin``. One that zstd has
    compressed needs room in the folder ``scratch``."""
    try:
        with contextlib.nullcontext() if path.is_dir() else _opened_tar(path, scratch) as tar:
            yield Archive(path, tar)
    except _DAMAGE as error:
        reason = "it is not a complete tar file" if isinstance(error, tarfile.ReadError) else error
        raise SetupError(f"{origin} cannot be unpacked: {reason}") from None


@contextlib.contextmanager
def _opened_tar(path: Path, scratch: Path | None) -> Iterator[tarfile.TarFile]:
    with contextlib.ExitStack() as files:
        file: IO[bytes] = files.enter_context(path.open("rb"))
        is_zstd = file.read(len(ZSTD_MAGIC)) == ZSTD_MAGIC
        file.seek(0)
        if is_zstd:  # seeking backwards in it would decompress it again
            reader = zstd.ZstdFile(file)
            file = files.enter_context(tempfile.TemporaryFile(dir=scratch))
            while data := reader.read(1 << 20):
                if file.write(data) and file.tell() > BYTES_MAX:
                    raise ValueError(f"it has more than {BYTES_MAX >> 30} GiB, which is the limit")
            file.seek(0)
        yield files.enter_context(tarfile.open(fileobj=file, tarinfo=BoundedEntry))


def _id(configuration: bytes) -> str:
    return f"sha256:{hashlib.sha256(configuration).hexdigest()}"


VARIABLE: Final = IMAGES_VARIABLE
ENGINES: Final = ("docker", "podman")
SUFFIXES: Final = (".tar", ".tar.gz", ".tgz", ".tar.xz", ".tar.bz2", ".tar.zst", ".tar.zstd", ".tzst")
PLATFORM: Final = f"linux/{ARCHITECTURE}"
NAMES_SHOWN: Final = 12
INSPECT_S: Final = 30.0
SAVE_S: Final = 1800.0
_REFERENCE: Final = re.compile(r"[A-Za-z0-9][\w.:/@-]{0,400}", re.ASCII)


class MissingImageError(LabError):
    """An image is not on this machine; the message says how to get it."""


def load_image(name: str) -> Image:
    """Return the image of this name, unpacked. Raises MissingImageError, and SetupError for a damaged archive."""
    if not _REFERENCE.fullmatch(name):
        raise SetupError(f"{name!r} is not a name of an image")
    try:
        folder = os.environ.get(VARIABLE)
        place, origin = _from_folder(name, Path(folder).expanduser().absolute()) if folder else _from_engine(name)
        configuration = msgspec.json.decode((place / "config.json").read_bytes(), type=Configuration)
    except (OSError, msgspec.DecodeError) as error:
        raise SetupError(f"the image {name} cannot be unpacked: {error}") from None
    defaults = configuration.config or Defaults()
    ports = [port.removesuffix("/tcp") for port in defaults.exposed_ports or ()]
    return Image(
        name, f"sha256:{place.name}", place / "root", origin,
        entrypoint=tuple(defaults.entrypoint or ()),
        command=tuple(defaults.cmd or ()),
        environment=dict(pair.partition("=")[::2] for pair in defaults.env or ()),
        user=defaults.user or "",
        working_folder=defaults.working_dir or "",
        volumes=tuple(defaults.volumes or ()),
        exposed_ports=tuple(sorted(int(port) for port in ports if re.fullmatch(r"[0-9]{1,5}", port))),
        stop_signal=defaults.stop_signal or "",
        health_check=msgspec.to_builtins(defaults.healthcheck) or {},
    )  # fmt: skip


def image_file(image: Image, path: str) -> Path:
    """Return where a file of the image is on this machine; links are followed inside the image. Raises OSError."""
    return resolved(image.root, path)


def cache_folder() -> Path:
    """Return the folder of the unpacked images. Only root can keep the owners of files, so it has its own, and never
    in the home of the user who has called sudo."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").absolute() / "brokerlab"
    if (user := sudo_user()) and any(path.exists() and path.stat().st_uid == user.pw_uid for path in cache.parents):
        cache = Path(pwd.getpwuid(0).pw_dir, ".cache", "brokerlab")
    return cache / ("unpacked-images-root" if is_machine_root() else "unpacked-images")


def short_name(name: str) -> str:
    """Return one spelling for all names of an image: ``nats:latest`` for ``nats`` and ``docker.io/library/nats``."""
    name = re.sub(r"^((index\.|registry-1\.)?docker\.io|localhost)/", "", name).removeprefix("library/")
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"


def _with_tag(name: str) -> str:
    """Return a name that means one image to `docker save`, which takes one without a tag for all tags."""
    is_single = re.fullmatch(r"[0-9a-f]{12,64}", name) or ":" in name.rpartition("/")[2]
    return name if is_single else f"{name}:latest"


def _is_named(image: Listed, name: str) -> bool:
    """A digest decides if the archive knows any. Docker's own layout does not, so there the tag beside it decides."""
    tag, _, digest = name.partition("@")
    if digest and any(own.startswith("sha256:") for own in image.names):
        return digest in image.names
    return name == image.id or (short_name(tag) in map(short_name, image.names) and not _is_bare_digest(name))


def _from_folder(name: str, folder: Path) -> tuple[Path, str]:
    if not folder.is_dir():
        raise SetupError(f"{VARIABLE} names {folder}, which is not a folder")
    damaged = []
    skipped = []
    listed = []
    for path in sorted(folder.iterdir()):
        if (path.name.lower().endswith(SUFFIXES) and path.is_file()) or (path / "index.json").is_file():
            try:
                listed += [(path, image) for image in _listing(path)]
            except SetupError as error:
                damaged.append(str(error))
        elif not path.name.startswith("."):
            skipped.append(path.name)
    named = [(path, image) for path, image in listed if _is_named(image, name)]
    if not named and damaged:  # the image may be in there
        raise SetupError(f"the image {name} is in no archive that can be read: {damaged[0]}")
    if not named:
        file = re.sub(r"\W+", "-", name)
        raise MissingImageError(
            f"the image {name} is in no archive in {folder} ({VARIABLE}){_contents_text(listed, skipped)}; save it: "
            f"docker save -o {folder}/{file}.tar {_with_tag(name)}"
            + ("; Docker's archives have no digests, so write a tag before the @" if _is_bare_digest(name) else "")
        )
    path, image = _runnable(name, named)
    if not (place := _place(image)).is_dir():
        with _scratch() as scratch:
            _unpack(path, str(path), image, scratch)
    return place, str(path)


def _is_bare_digest(name: str) -> bool:
    tag, at, _ = name.partition("@")
    return bool(at) and _with_tag(tag) != tag


def _contents_text(listed: list[tuple[Path, Listed]], skipped: list[str]) -> str:
    """Return which names the archives of a folder have and which of its entries are none, as the end of a clause."""
    names = [
        f"{name} ({path.name})"
        for path, image in listed
        for name in [name for name in image.names if not name.startswith("sha256:")] or ["an image without a name"]
    ]
    parts = (("; it has ", [*dict.fromkeys(names)]), ("; skipped, as neither a tar file nor an OCI folder: ", skipped))
    shown = ((words, [*items[:NAMES_SHOWN], *["…"] * (len(items) > NAMES_SHOWN)]) for words, items in parts if items)
    return "".join(words + ", ".join(items) for words, items in shown)


def _runnable(name: str, named: list[tuple[Path, Listed]]) -> tuple[Path, Listed]:
    """Return the one image for this machine among those of a name. Raises SetupError."""
    by_id = {image.id: (path, image) for path, image in reversed(named) if image.platform == PLATFORM}
    if not by_id:
        raise SetupError(f"the image {name} is built for {named[0][1].platform}, and this machine is {PLATFORM}")
    if len(by_id) > 1:
        files = " and ".join(sorted({str(path) for path, _ in by_id.values()}))
        raise SetupError(f"different images are called {name}, in {files}; keep one of them")
    return next(iter(by_id.values()))


def _listing(path: Path) -> list[Listed]:
    """Return the images of an archive. A compressed one must be read to its end for that, so its list is kept."""
    status = path.stat()
    key = hashlib.sha256(os.fsencode(f"{path} {status.st_size} {status.st_ctime_ns}")).hexdigest()
    kept = _cache() / f"{key}.json" if path.is_file() and path.suffix != ".tar" else None
    if kept is not None:
        with contextlib.suppress(FileNotFoundError, msgspec.DecodeError):
            return msgspec.json.decode(kept.read_bytes(), type=list[Listed])
    with opened(path, str(path), _cache()) as archive:
        images = archive.images()
    if kept is not None:
        kept.write_bytes(msgspec.json.encode(images))
    return images


def _from_engine(name: str) -> tuple[Path, str]:
    answers = []
    users = [user, None] if (user := sudo_user()) else [None]  # rootless engines have images for each user
    for user, engine in itertools.product(users, filter(shutil.which, ENGINES)):
        inspected = run_engine([engine, "image", "inspect", "--format", "{{.Id}}", name], INSPECT_S, user=user)
        engine_id = re.fullmatch(r"(?:sha256:)?([0-9a-f]{64})\s*", inspected.stdout)
        if inspected.returncode or engine_id is None:
            answers.append(f"{engine} says: {_last_line(inspected.stderr)}")
            continue
        link = _cache() / f"engine-{engine_id[1]}"  # with containerd's store, Docker's id is that of an index
        if not link.is_dir():
            _save(engine, _with_tag(name), link, user)
        return link.resolve(), engine
    said = "; ".join(dict.fromkeys(answers)) or "it has neither docker nor podman"
    dropped = f"; `sudo lab` drops that variable, and `lab COMMAND {OPTION}` keeps it" if len(users) > 1 else ""
    raise MissingImageError(
        f"the image {name} is not on this machine ({said}): run `docker pull {name}`, or set {VARIABLE} to a folder "
        f"with its archive from `docker save`{dropped}"
    )


def _save(engine: str, name: str, link: Path, user: pwd.struct_passwd | None) -> None:
    with _scratch() as scratch:
        path = scratch / "saved.tar"
        origin = f"what `{engine} save {name}` wrote"
        saved = None if user else run_engine([engine, "save", "--output", str(path), name], SAVE_S)
        if saved is None or saved.returncode:  # neither a user nor a snap's Docker may write into this folder
            saved = run_engine([engine, "save", name], SAVE_S, path, user)
        if saved.returncode:
            raise SetupError(f"`{engine} save {name}` failed: {_last_line(saved.stderr)}")
        with opened(path, origin) as archive:
            images = archive.images()
        if not images:
            raise SetupError(f"{origin} has no image")
        _, image = _runnable(name, [(path, image) for image in images])
        _unpack(path, origin, image, scratch)
        link.unlink(missing_ok=True)
        link.symlink_to(_place(image).name)


def _last_line(text: str) -> str:
    return text.strip().rpartition("\n")[2][:300] or "nothing"


def _unpack(path: Path, origin: str, image: Listed, scratch: Path) -> None:
    if _place(image).is_dir():  # another process was faster
        return
    (folder := scratch / "image").mkdir()
    with opened(path, origin, scratch) as archive:
        archive.unpack(image, folder, keeps_owners=is_machine_root())
    folder.rename(_place(image))


def _place(image: Listed) -> Path:
    return _cache() / image.id.removeprefix("sha256:")


def _cache() -> Path:
    folder = cache_folder()
    make_folders(folder.parent)
    folder.mkdir(PRIVATE, exist_ok=True)
    if not is_private(folder):  # images have programs with the setuid bit
        raise SetupError(f"{folder} must belong to this user and be closed to all others (chmod 700)")
    return folder


@contextlib.contextmanager
def _scratch() -> Iterator[Path]:
    """Yield an empty folder in the cache, to one process at a time. What a killed process left there is removed."""
    folder = _cache() / "incomplete"
    with open(_cache() / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        try:
            yield folder
        finally:
            shutil.rmtree(folder, ignore_errors=True)
