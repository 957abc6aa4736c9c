"""Releases of Apache RocketMQ on this machine: jars that Maven has downloaded to a cache folder, or an unpacked
release.

A release has three parts, because not every version publishes all: ``client`` (the Java client and mqadmin), ``server``
(name server and broker) and ``proxy`` (for gRPC clients). The lab's own nodes need none of them.
"""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from html import escape
from pathlib import Path
from typing import Final

from lab.errors import PlanError, SetupError
from lab.plan.plan import ROCKETMQ, Plan, names_folder
from lab.plan.system_names import ENTRIES
from lab.systems.downloads.downloading import ToolFailed, cache_root, fill_cache
from lab.systems.toolchains.java_releases import UNVERIFIED as UNVERIFIED
from lab.systems.toolchains.java_releases import Release as Release
from lab.systems.toolchains.java_releases import ReleaseMissing as ReleaseMissing
from lab.systems.toolchains.java_releases import java as java
from lab.systems.toolchains.jdk import fetched_jdk, java_program
from lab.systems.toolchains.maven import COPY_GOAL as COPY_GOAL
from lab.systems.toolchains.maven import copy_dependencies

PARTS: Final[Mapping[str, tuple[str, ...]]] = {
    "client": ("rocketmq-client", "rocketmq-tools"),
    "server": ("rocketmq-namesrv", "rocketmq-broker"),
    "proxy": ("rocketmq-proxy",),
}
USUAL_PARTS: Final = ("client", "server")
"""The parts that are downloaded unless one is named. The proxy takes 90 MB more, and 4.x has none."""
_POM = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>brokerlab</groupId>
  <artifactId>rocketmq-{part}</artifactId>
  <version>{version}</version>
  <packaging>pom</packaging>
  <dependencies>
{dependencies}
  </dependencies>
</project>
"""
_DEPENDENCY = (
    "    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>{artifact}</artifactId>"
    "<version>{version}</version></dependency>"
)


def bringing(version: str, part: str | None = None) -> str:
    """Return the command that downloads a release into the cache."""
    return f"lab fetch rocketmq {version}" + (f" --part {part}" if part else "")


def cache_folder() -> Path:
    """Return the folder for downloaded releases."""
    return cache_root() / "rocketmq"


def release(name: str, part: str) -> Release:
    """Return a release that is on this machine: a version from the cache, or the folder of an unpacked release.

    Raises ReleaseMissing, which says how to get it. This never downloads anything.
    """
    java()
    if names_folder(name):
        return _unpacked(Path(name))
    folder = cache_folder() / name / part
    if not folder.is_dir():
        only = None if part == "server" else part  # not every version publishes all
        raise ReleaseMissing("published", f"RocketMQ {name} ({part}) is not in {folder}: {bringing(name, only)}")
    return Release(name, folder)


def release_of(plan: Plan, part: str = "server") -> Release:
    """Return a part of the release that a plan names; it must be on this machine. Raises PlanError or SetupError."""
    if not plan.cluster.version:
        usual = ENTRIES[ROCKETMQ].default_release
        raise PlanError(f"system rocketmq needs a version: --version {usual}, or the folder of an unpacked release")
    try:
        return replace(release(plan.cluster.version, part), java_release=plan.cluster.java)
    except ReleaseMissing as missing:
        raise SetupError(missing.advice) from None


def resolve(version: str, part: str) -> Release:
    """Return a release, and download it into the cache with Maven if it is missing; likewise Java. Raises
    ReleaseMissing."""
    if java_program() is None:
        try:
            fetched_jdk()
        except SetupError as error:
            raise ReleaseMissing("java", str(error)) from None
    if names_folder(version):
        return _unpacked(Path(version))
    folder = cache_folder() / version / part
    if not folder.is_dir():
        fill_cache(folder, partial(_copy_jars, version, part))
    return Release(version, folder)


def pom(version: str, part: str) -> str:
    """Return the Maven project whose dependencies are one part of a release."""
    version = escape(version, quote=False)
    dependencies = "\n".join(_DEPENDENCY.format(artifact=artifact, version=version) for artifact in PARTS[part])
    return _POM.format(part=part, version=version, dependencies=dependencies)


def _copy_jars(version: str, part: str, scratch: Path) -> None:
    try:
        copy_dependencies(pom(version, part), scratch)
    except SetupError as error:
        raise ReleaseMissing("maven", str(error)) from None
    except ToolFailed as failure:
        raise refusal(version, part, str(failure)) from None


def refusal(version: str, part: str, output: str) -> ReleaseMissing:
    """Return the error for Maven's output: the release is not published, or the registry is not reachable."""
    message = ToolFailed(output).reason or "Maven said nothing"
    if "Could not find artifact" in output or "was not found in" in output:
        advice = "name a version that is, or the folder of an unpacked release"
        return ReleaseMissing("published", f"RocketMQ {version} ({part}) is not published for Maven; {advice}")
    return ReleaseMissing("registry", f"Maven could not bring RocketMQ {version} ({part}): {message}")


def _unpacked(folder: Path) -> Release:
    lib = folder / "lib"
    jars = sorted(lib.glob("rocketmq-broker-*.jar"))
    if not jars:
        raise ReleaseMissing("published", f"{folder} is not an unpacked release: it has no lib/rocketmq-broker-*.jar")
    return Release(jars[0].stem.removeprefix("rocketmq-broker-"), lib.resolve(), is_users=True)
