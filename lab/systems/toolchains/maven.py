"""Downloads jars with Maven, which by itself ignores the proxies and certificates that the environment names."""

import os
import re
import shutil
from collections.abc import Sequence
from html import escape
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

from lab.errors import SetupError
from lab.systems.downloads.downloading import ToolFailed, run_tool, tool_output
from lab.systems.downloads.jvm_locale import locale_variables
from lab.systems.toolchains.conda import conda_settings, network_variables, tool_folder
from lab.systems.toolchains.jdk import HOME, fetched_jdk, machines_program

COPY_GOAL: Final = "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"
"""The plugin has a fixed version, so that the jars of a release do not change over time."""
SYSTEM_BUNDLES: Final = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem")
TRUST_STORE_WRITER: Final = Path(__file__).with_name("TrustStore.java")
_CHILD_OF_NO_VERSION: Final = """<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent><groupId>{group}</groupId><artifactId>{artifact}</artifactId><version>[9998,9999]</version></parent>
  <groupId>brokerlab</groupId><artifactId>versions</artifactId><version>1</version><packaging>pom</packaging>
</project>
"""
_LISTED_VERSION: Final = re.compile(r"<version>([^<]+)</version>")


def copy_dependencies(project: str, scratch: Path) -> None:
    """Put the jars that a project's XML needs at run time into the folder ``server`` in ``scratch``. Raises ToolFailed,
    and SetupError if there is no Maven."""
    options = ["-DincludeScope=runtime", f"-DoutputDirectory={scratch / 'server'}"]
    _run_maven(project, ["--strict-checksums", COPY_GOAL, *options], scratch)


def artifact_versions(group: str, artifact: str, scratch: Path) -> list[str]:
    """Return the versions of an artifact in the repositories that Maven is set up for. Raises SetupError.

    Maven has no command for this without a plugin. But it downloads the list to find a parent in a range of versions,
    and then fails at once, since the range has none.
    """
    repository = scratch / "repository"
    reason = "it has downloaded no list"
    try:
        project = _CHILD_OF_NO_VERSION.format(group=group, artifact=artifact)
        _run_maven(project, [f"-Dmaven.repo.local={repository}", "validate"], scratch)
    except ToolFailed as failure:
        reason = " ".join(re.findall(r"Could not transfer metadata.*", str(failure))[:1]) or failure.reason
    lists = repository.joinpath(*group.split("."), artifact).glob("maven-metadata-*.xml")
    if versions := [version for file in lists for version in _LISTED_VERSION.findall(file.read_text(errors="replace"))]:
        return versions
    raise SetupError(f"mvn could not list the versions of {artifact}: {ToolFailed(reason).reason}")


def _run_maven(project: str, arguments: Sequence[str], scratch: Path) -> None:
    """Run Maven on a project's XML. Raises ToolFailed, and SetupError if there is no Maven."""
    (scratch / "pom.xml").write_text(project, encoding="utf-8")
    has_maven = bool(shutil.which("mvn") and machines_program("java"))
    maven, variables = (["mvn"], _jvm_variables()) if has_maven else _fetched_maven(scratch)
    has_users_settings = Path.home().joinpath(".m2/settings.xml").exists()
    if (proxy := proxy_settings()) and not (has_maven and has_users_settings):  # no file of the user is replaced
        (scratch / "proxy.xml").write_text(proxy, encoding="utf-8")
        maven += ["--settings" if has_maven else "--global-settings", "proxy.xml"]
    tool_output([*maven, "-B", "-U", *arguments], scratch, {**variables, **locale_variables()})


def proxy_settings() -> str:
    """Return Maven's settings for the proxy in the variables https_proxy and no_proxy; empty without one."""
    if not (address := _variable("https_proxy")):
        return ""
    proxy = urlsplit(address if "://" in address else f"http://{address}")
    domains = [name.strip().lstrip(".") for name in _variable("no_proxy").split(",") if name.strip()]
    fields = {
        "protocol": proxy.scheme,
        "host": proxy.hostname,
        "port": str(proxy.port or (443 if proxy.scheme == "https" else 80)),
        "username": unquote(proxy.username or ""),
        "password": unquote(proxy.password or ""),
        "nonProxyHosts": "|".join(f"{domain}|*.{domain}" for domain in domains),
    }
    elements = "".join(f"<{name}>{escape(value, quote=False)}</{name}>" for name, value in fields.items() if value)
    return f"<settings><proxies><proxy>{elements}</proxy></proxies></settings>\n"


def _variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.upper(), "")


def _jvm_variables(*options: str) -> dict[str, str]:
    """Return MAVEN_OPTS with these options and the user's. A download is too short for the JVM's optimising compiler
    to repay its CPU time."""
    return {"MAVEN_OPTS": " ".join(["-XX:TieredStopAtLevel=1", *options, os.environ.get("MAVEN_OPTS", "")])}


def _fetched_maven(scratch: Path) -> tuple[list[str], dict[str, str]]:
    """Return the command and the variables of the lab's Maven. conda-forge's Java has its own certificates, so it gets
    a trust store with the machine's."""
    folder = fetched_jdk()
    options = []
    named_bundle = network_variables(conda_settings()).get("SSL_CERT_FILE", "")
    if bundles := [*filter(os.path.isfile, (named_bundle, *SYSTEM_BUNDLES))]:
        command = [str(folder / HOME / "bin/java"), str(TRUST_STORE_WRITER), "trusted.jks", *bundles]
        run_tool(command, "Java", scratch, locale_variables())
        options.append("-Djavax.net.ssl.trustStore=trusted.jks")
    variables = {"JAVA_HOME": str(folder / HOME), **_jvm_variables(*options)}
    return [str(folder / "bin/mvn"), f"-Dmaven.repo.local={tool_folder('maven-repository')}"], variables
