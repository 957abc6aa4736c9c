"""The jars of a server's release, and the programs of the JDK that run and compile against them.

This module also compiles the lab's small Java programs against a release's client, and caches the classes.
"""

import hashlib
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.hosts.privileges import remedies
from lab.permissions import OTHERS_WRITE, make_folders
from lab.systems.downloads.downloading import cache_root
from lab.systems.downloads.jvm_locale import locale_prefix
from lab.systems.downloads.users_servers import checksum_of, own_version
from lab.systems.toolchains.jdk import java_of, java_program

UNVERIFIED: Final = ("-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote")
"""A JVM starts a quarter sooner if it does not verify the bytecode of a release, whose checksums Maven has checked."""


class ReleaseMissing(Exception):
    """A release cannot run here; the message says what is missing and what to do about it.

    ``ability`` is java, javac, maven, registry (not reachable) or published (there is no such release or part).
    """

    def __init__(self, ability: str, advice: str) -> None:
        super().__init__(f"{ability}: {advice}")
        self.ability = ability
        self.advice = advice


@dataclass(frozen=True, slots=True)
class Release:
    """A release that can run: its version, if known, and the folder of its jars."""

    version: str
    lib: Path
    is_users: bool = False  # it lies in a folder that the user has named, and may differ from the published one
    java_release: int = 0  # the one that the plan asks for

    @property
    def java(self) -> str:
        """The path of the Java that runs its servers. Raises ReleaseMissing or SetupError."""
        if not self.java_release:
            return java()
        if (chosen := java_of(self.java_release)) is None:
            advice = "set JAVA_HOME to it, or carry out one `lab run` with internet access, which downloads it"
            raise SetupError(f"cluster.java asks for Java {self.java_release}, which is missing: {advice}")
        return chosen

    @property
    def checksum(self) -> str:
        """The SHA-256 of its jars. Raises PlanError."""
        return checksum_of({jar.name: jar for jar in self.lib.glob("*.jar")})

    @property
    def name(self) -> str:
        """How results name it: by its version, and a user's build also by its checksum."""
        return own_version(self.version, self.checksum) if self.is_users else self.version

    @property
    def classpath(self) -> str:
        """The argument for ``java -cp``."""
        return f"{self.lib}/*"

    @property
    def line(self) -> int:
        """Of RocketMQ, 4 or 5; it decides key names and defaults."""
        return 4 if self.version.startswith("4.") else 5


def program(name: str, package: str) -> str:
    """Return the path of java, javac or mvn. Raises ReleaseMissing if the machine lacks it."""
    path = java_program(name)
    if path is None:
        ability = "maven" if name == "mvn" else name
        raise ReleaseMissing(ability, f"{name} is not on this machine; {remedies.install(package)}")
    return path


def java() -> str:
    """Return the path of the Java that runs releases. Raises ReleaseMissing."""
    return program("java", "default-jre-headless")


def javac() -> str:
    """Return the path of the Java compiler. Raises ReleaseMissing."""
    return program("javac", "default-jdk-headless")


# --- Compiles small Java programs of the lab against a release's client, and keeps the classes in the cache.

COMPILE_TIMEOUT_S: Final = 300.0


def compiled(release: Release, program: Path, *parts: Path, product: str = "RocketMQ") -> Path:
    """Return the folder with the classes of a program and its parts. They are compiled once for each version of the
    sources and of the release.

    Raises ReleaseMissing without a compiler, or if this release's client lacks something that the source uses.
    """
    sources = (program, *parts)
    content = b"".join(source.name.encode() + b"\0" + source.read_bytes() for source in sources)
    digest = hashlib.sha256(content + f"{release.version} {release.lib}".encode()).hexdigest()[:16]
    folder = cache_root() / product.lower() / "classes" / f"{program.stem}-{release.version}-{digest}"
    if folder.is_dir():
        return folder
    make_folders(folder.parent)
    with tempfile.TemporaryDirectory(prefix=f"{program.stem}-", dir=folder.parent) as scratch:
        argv = [javac(), "-nowarn", "-encoding", "UTF-8", "-cp", release.classpath, "-d", f"{scratch}/classes"]
        try:
            done = subprocess.run(
                [*locale_prefix(), *argv, *map(str, sources)],
                capture_output=True,
                text=True,
                timeout=COMPILE_TIMEOUT_S,
                check=False,
                umask=OTHERS_WRITE,
            )
        except subprocess.TimeoutExpired:
            raise ReleaseMissing("javac", f"{program.name} did not compile in {COMPILE_TIMEOUT_S:.0f} s") from None
        if done.returncode != 0:
            raise ReleaseMissing(
                "javac",
                f"{program.name} does not compile with {product} {release.version}: {done.stderr.strip()[-800:]}",
            )
        try:
            Path(scratch, "classes").rename(folder)
        except OSError:
            if not folder.is_dir():  # another process was faster, with the same classes
                raise
    return folder
