"""Makes a copy of a RocketMQ or Kafka release whose jars JaCoCo has instrumented, and collects its coverage."""

import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from xml.etree import ElementTree

from benches.java_coverage.servers import SERVERS, JavaServer
from benches.java_tools import tool_jar
from lab.errors import SetupError
from lab.systems.downloads.downloading import tool_output
from lab.systems.toolchains.java_releases import java

PROBE_WRITER: Final = Path(__file__).with_name("AddProbeWriter.java")


@dataclass(frozen=True, slots=True)
class ProbedBuild:
    """The absolute `folder` is a value for `--version`. Beside the jars, it has the unchanged ones in `original`, and
    a file for each start of a server in `probes`."""

    folder: Path

    @property
    def is_complete(self) -> bool:
        """Whether `create` has finished."""
        return (self.folder / "probes").is_dir()

    @property
    def server(self) -> JavaServer:
        """The server of which this is a copy. Raises SetupError if `create` has not made the folder."""
        for server in SERVERS.values():
            if _jars_of_modules(self.folder / "original", server.main_module):
                return server
        raise SetupError(f"{self.folder} has no server with probes; the command `instrument` makes one")

    def create(self, server: JavaServer, version: str) -> None:
        """Copy a release or an unpacked build, and add probes to its modules. Raises LabError and ToolFailed."""
        source = server.jars_of(version)
        main_jars = _jars_of_modules(source, server.main_module)
        if len(main_jars) != 1:
            raise SetupError(f"{version} must have one {server.main_module}-VERSION.jar, and has {len(main_jars)}")
        lib = shutil.copytree(source, self.folder / server.lib, dirs_exist_ok=True)
        (self.folder / "original").mkdir(exist_ok=True)
        for jar in _jars_of_modules(source, server.main_module, *server.other_modules):
            shutil.copy(jar, self.folder / "original")
        self._run_jacoco("instrument", "original", "--dest", server.lib)
        shutil.copy(tool_jar("org.jacoco.agent"), lib)
        probes = self.folder / "probes"
        for module, main_class in server.main_classes.items():
            for jar in _jars_of_modules(lib, module):
                arguments = [str(jar), main_class, str(probes)]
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


def _jars_of_modules(folder: Path, *modules: str) -> list[Path]:
    return [jar for module in modules for jar in folder.glob(f"{module}-[0-9]*.jar")]
