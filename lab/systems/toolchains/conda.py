"""Installs packages from conda-forge: with the machine's conda client, or else with the library py-rattler."""

import os
import re
import shutil
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

lazy import yaml

from lab.errors import SetupError
from lab.systems.downloads.client_libraries import install_library
from lab.systems.downloads.downloading import ToolFailed, cache_root, fill_cache, run_tool, tool_output

CHANNEL: Final = "conda-forge"
CLIENTS: Final = ("micromamba", "mamba", "conda")
RATTLER: Final = "py-rattler>=0.30,<0.31"  # as in the extra "fetch" of pyproject.toml
INSTALLER: Final = Path(__file__).with_name("rattler_install.py")
CONDA_FILES: Final = (
    "/etc/conda/.condarc", "/etc/conda/condarc", "~/.config/conda/.condarc", "~/.conda/.condarc", "~/.condarc",
    "~/.mambarc",
)  # fmt: skip
CERTIFICATE_VARIABLES: Final = ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", "PIP_CERT")


def tool_folder(name: str) -> Path:
    """Return the folder that a tool has in the cache once it is downloaded."""
    return cache_root() / "tools" / name


def fetched_tool(name: str, packages: Sequence[str]) -> Path:
    """Return the `tool_folder`, after installing these packages into it if it is missing. Raises SetupError."""
    if not (folder := tool_folder(name)).is_dir():
        fill_cache(folder, lambda scratch: install_packages(packages, scratch))
    return folder


def fetch_from_conda_forge(package: str, version: str, scratch: Path) -> None:
    """Install one version of a package as `install_packages` does."""
    install_packages([f"{package}={version}"], scratch)


def install_packages(packages: Sequence[str], scratch: Path) -> None:
    """Install packages with all that they need into the folder ``server`` in ``scratch``. Raises SetupError."""
    prefix = str(scratch / "server")
    if client := next(filter(shutil.which, CLIENTS), None):
        run_tool(
            [client, "create", "-y", "-p", prefix, "--override-channels", "-c", CHANNEL, *packages], client, scratch
        )
    else:
        _rattler_output([prefix, *packages], " ".join(packages), scratch)


def package_versions(package: str, scratch: Path) -> list[str]:
    """Return the versions of a package that conda-forge has for this machine. Raises SetupError."""
    if client := next(filter(shutil.which, CLIENTS), None):
        output = run_tool([client, "search", "--json", "--override-channels", "-c", CHANNEL, package], client, scratch)
    else:
        output = _rattler_output(["--versions", package], f"the versions of {package}", scratch)
    return re.findall(r'"version":\s*"([^"]+)"', output)  # each client nests its records differently, among warnings


def _rattler_output(arguments: Sequence[str], title: str, scratch: Path) -> str:
    """Run the `INSTALLER`, which is to fetch what the title names. Raises SetupError."""
    install_library("rattler", RATTLER)
    settings = conda_settings()
    variables = {**network_variables(settings), "CHANNEL": channel_of(settings)}  # a mirror's address may have a token
    try:
        return tool_output([sys.executable, "-P", str(INSTALLER), *arguments], scratch, variables, name=CHANNEL)
    except ToolFailed as failure:
        raise SetupError(f"{title} could not be fetched from {CHANNEL}: {failure.reason}") from None


def conda_settings() -> dict[str, Any]:
    """Return what the machine's files for conda say; py-rattler does not read them. Raises SetupError."""
    settings: dict[str, Any] = {}
    for name in filter(os.path.isfile, map(os.path.expanduser, (*CONDA_FILES, os.environ.get("CONDARC", "")))):
        try:
            settings |= yaml.safe_load(Path(name).read_bytes()) or {}
        except OSError, TypeError, ValueError, yaml.YAMLError:
            raise SetupError(f"{name} may name a mirror of {CHANNEL}, but cannot be read as a table in YAML") from None
    if alias := os.environ.get("CONDA_CHANNEL_ALIAS"):
        settings["channel_alias"] = alias
    return settings


def channel_of(settings: Mapping[str, Any]) -> str:
    """Return the address of the mirror of conda-forge that these settings name, or else the channel's name."""
    mirrors = (settings.get("mirrored_channels") or {}).get(CHANNEL) or []
    listed = [name for name in settings.get("channels") or () if str(name).rstrip("/").endswith(f"/{CHANNEL}")]
    parents = filter(None, [(settings.get("custom_channels") or {}).get(CHANNEL), settings.get("channel_alias")])
    addresses = [*mirrors, *listed, *(f"{parent.rstrip('/')}/{CHANNEL}" for parent in parents)]
    return str(addresses[0]) if addresses else CHANNEL


def network_variables(settings: Mapping[str, Any]) -> dict[str, str]:
    """Return the variables that tell a tool the proxies and the certificates of conda's settings, or those that the
    environment names for other tools. ``ssl_verify: false`` has no effect."""
    proxies = settings.get("proxy_servers") or {}
    variables = {f"{scheme}_proxy": str(proxies[scheme]) for scheme in ("http", "https") if proxies.get(scheme)}
    bundles = [str(settings.get("ssl_verify", "")), *(os.environ.get(name, "") for name in CERTIFICATE_VARIABLES)]
    if bundle := next(filter(os.path.isfile, bundles), None):
        variables["SSL_CERT_FILE"] = os.path.abspath(bundle)
    return variables
