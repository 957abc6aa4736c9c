"""Finds Java, and downloads a JDK with Maven for a machine that lacks a suitable one."""

import os
import re
import shutil
from pathlib import Path
from typing import Final

from lab.systems.toolchains.conda import fetched_tool, tool_folder

RELEASE: Final = 17  # the oldest that runs every supported version of Kafka
TOOL: Final = f"java-{RELEASE}"
HOME: Final = "lib/jvm"
_CHOSEN: Final = "openjdk-{}"


def fetched_jdk() -> Path:
    """Return the folder with the lab's JDK and Maven, which is downloaded if it is missing. Raises SetupError."""
    return fetched_tool(TOOL, [f"openjdk={RELEASE}", "maven=3.9"])


def fetch_java(release: int) -> None:
    """Download the Java that a plan asks for. `java_program` does not use it, so other plans keep theirs. Raises
    SetupError."""
    fetched_tool(_CHOSEN.format(release), [f"openjdk={release}"])


def java_of(release: int) -> str | None:
    """Return the path of the java of exactly this release, on the machine or in the cache; None if there is none."""
    if (usual := java_program()) and _release_of(usual) == release:
        return usual
    return shutil.which("java", path=tool_folder(_CHOSEN.format(release)) / "bin")


def java_program(name: str = "java") -> str | None:
    """Return the path of java or javac; None if there is none. Both are from the lab's JDK if that is in the cache and
    the machine has no JDK as new."""
    fetched = tool_folder(TOOL) / HOME / "bin" / name
    if fetched.exists() and not (machines_program("javac") and _is_new_enough(machines_program("java"), RELEASE)):
        return str(fetched)
    return machines_program(name)


def has_java(oldest_release: int) -> bool:
    """Return whether `java_program` has at least this release."""
    return _is_new_enough(java_program(), oldest_release)


def machines_program(name: str) -> str | None:
    """Return the path of a program in JAVA_HOME or else on PATH."""
    home = os.environ.get("JAVA_HOME")
    return (shutil.which(name, path=Path(home, "bin")) if home else None) or shutil.which(name)


def _is_new_enough(java: str | None, oldest_release: int) -> bool:
    """A Java that does not tell its release, such as a wrapper script, counts as new enough."""
    return java is not None and (_release_of(java) or oldest_release) >= oldest_release


def _release_of(java: str) -> int | None:
    """Return the number, such as 8 or 17, in the file `release` of a Java; None without one."""
    files = (home / "release" for home in Path(java).resolve().parents[1:3])  # Java 8 has jre/bin/java
    text = next((file.read_text(errors="replace") for file in files if file.is_file()), "")
    found = re.search(r'^JAVA_VERSION="(?:1\.)?(\d+)', text, re.MULTILINE)
    return int(found[1]) if found else None
