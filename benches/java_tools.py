"""Downloads the libraries with which the benchmarks rewrite jars."""

from functools import partial
from typing import Final

from lab.systems.downloads.downloading import cache_root, fill_cache
from lab.systems.toolchains.maven import copy_dependencies

JAVASSIST: Final = "3.30.2-GA"
JACOCO: Final = "0.8.12"
_POM: Final = f"""<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>brokerlab</groupId><artifactId>java-tools</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.javassist</groupId><artifactId>javassist</artifactId><version>{JAVASSIST}</version>
    </dependency>
    <dependency>
      <groupId>org.jacoco</groupId><artifactId>org.jacoco.cli</artifactId><version>{JACOCO}</version>
      <classifier>nodeps</classifier>
    </dependency>
    <dependency>
      <groupId>org.jacoco</groupId><artifactId>org.jacoco.agent</artifactId><version>{JACOCO}</version>
      <classifier>runtime</classifier>
    </dependency>
  </dependencies>
</project>
"""


def tool_jar(artifact: str) -> str:
    """Return the path of one of these artifacts in the lab's cache, after downloading it. Raises ToolFailed."""
    folder = cache_root() / "planted-bugs" / f"javassist-{JAVASSIST}-jacoco-{JACOCO}"
    if not folder.is_dir():
        fill_cache(folder, partial(copy_dependencies, _POM))
    (jar,) = folder.glob(f"{artifact}-*.jar")
    return str(jar)
