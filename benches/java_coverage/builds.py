"""A copy of a RocketMQ release whose brokers record the code that they execute."""

import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from benches.java_tools import tool_jar
from lab.errors import SetupError
from lab.systems.downloads.downloading import tool_output
from lab.systems.rocketmq.apache.jvm_programs import MAIN
from lab.systems.rocketmq.apache.release import resolve
from lab.systems.toolchains.java_releases import java

PROBE_WRITER: Final = Path(__file__).with_name("AddProbeWriter.java")


@dataclass(frozen=True, slots=True)
class ProbedBuild:
    """The absolute `folder` is a value for `--version`. Beside `lib`, it has the unchanged jars in `original`, and a
    file for each start of a broker in `probes`."""

    folder: Path

    @property
    def is_complete(self) -> bool:
        """Whether `create` has finished."""
        return (self.folder / "probes").is_dir()

    def create(self, version: str) -> None:
        """Copy a release or an unpacked build, and add probes to its store and its broker. Raises ToolFailed."""
        source = resolve(version, "server").lib
        lib = shutil.copytree(source, self.folder / "lib", dirs_exist_ok=True)
        (self.folder / "original").mkdir(exist_ok=True)
        (store,) = source.glob("rocketmq-store-*.jar")
        (broker,) = source.glob("rocketmq-broker-*.jar")
        for jar in (store, broker):
            shutil.copy(jar, self.folder / "original")
        self._run_jacoco("instrument", "original", "--dest", "lib")
        shutil.copy(tool_jar("org.jacoco.agent"), lib)
        probes = self.folder / "probes"
        arguments = [str(lib / broker.name), MAIN["broker"], str(probes)]
        tool_output([java(), "-cp", tool_jar("javassist"), str(PROBE_WRITER), *arguments], self.folder)
        probes.mkdir()

    def report(self) -> ElementTree.Element:
        """Return JaCoCo's report of all runs so far, and write it to `html`. Raises SetupError if there were none."""
        probes = [f"probes/{file.name}" for file in self.folder.glob("probes/*.exec")]
        if not probes:
            raise SetupError(f"no broker has run with --version {self.folder}")
        self._run_jacoco("report", *probes, "--classfiles", "original", "--xml", "report.xml", "--html", "html")
        return ElementTree.parse(self.folder / "report.xml").getroot()

    def _run_jacoco(self, *arguments: str) -> None:
        tool_output([java(), "-jar", tool_jar("org.jacoco.cli"), *arguments], self.folder)
