"""Fetches RabbitMQ with its Erlang, as the folders lib/rabbitmq and lib/erlang. Nothing is installed on the machine.

They come from the machine's apt sources if these have the version, and otherwise from conda-forge.
"""

import platform
import re
import shutil
from pathlib import Path
from typing import Final

from lab.errors import PlanError, SetupError
from lab.plan.system_names import ENTRIES
from lab.systems.downloads.downloading import Server, UsersServer, run_tool
from lab.systems.interface.versions import version_numbers
from lab.systems.toolchains.conda import fetch_from_conda_forge, package_versions

DEFAULT_RELEASE: Final = ENTRIES["rabbitmq"].default_release
PACKAGE: Final = "rabbitmq-server"
OLDEST_FOR_ARM64: Final = (3, 13, 2)  # of conda-forge's builds
ONLY_DEPENDS: Final = tuple(
    f"--no-{kind}" for kind in ("recommends", "suggests", "conflicts", "breaks", "replaces", "enhances")
)


def _is_arm64() -> bool:
    return platform.machine() in ("aarch64", "arm64")


def _fetch(version: str, scratch: Path) -> None:
    if _version_in_apt(scratch) == version:
        _unpack_from_apt(version, scratch)
    elif _is_arm64() and version_numbers(version) < OLDEST_FOR_ARM64:
        raise SetupError(
            f"neither apt nor conda-forge has RabbitMQ {version} for ARM64: pass --version {DEFAULT_RELEASE}, or the "
            "path of an unpacked release"
        )
    else:
        fetch_from_conda_forge(PACKAGE, version, scratch)


def _published(scratch: Path) -> list[str]:
    return [_version_in_apt(scratch), *package_versions(PACKAGE, scratch)]


def _version_in_apt(scratch: Path) -> str:
    """Return the version of RabbitMQ that apt would install; an empty string if there is none."""
    if shutil.which("apt-cache") is None:
        return ""
    policy = run_tool(["apt-cache", "policy", PACKAGE], "apt", scratch, {"LC_ALL": "C"})
    return found[1] if (found := re.search(r"Candidate: (?:\d+:)?([\d.]+)-", policy)) else ""


def _unpack_from_apt(version: str, scratch: Path) -> None:
    needed = run_tool(["apt-cache", "depends", "--recurse", *ONLY_DEPENDS, PACKAGE], "apt", scratch)
    erlang = set(re.findall(r"^erlang-[\w-]+$", needed, re.MULTILINE)) - {"erlang-base-hipe"}  # a second erlang-base
    run_tool(["apt-get", "download", PACKAGE, *sorted(erlang)], "apt", scratch)
    for package in scratch.glob("*.deb"):
        run_tool(["dpkg-deb", "--extract", package.name, "unpacked"], "dpkg", scratch)
    unpacked = scratch / "unpacked/usr/lib"
    wanted = scratch / "server/lib"
    wanted.mkdir(parents=True)
    (unpacked / "erlang").rename(wanted / "erlang")
    (unpacked / f"rabbitmq/lib/rabbitmq_server-{version}").rename(wanted / "rabbitmq")
    launcher = wanted / "erlang/bin/erl"  # Debian's ignores ERL_ROOTDIR
    launcher.write_text(launcher.read_text().replace("ROOTDIR=/usr/lib/erlang", 'ROOTDIR="$ERL_ROOTDIR"'))


def _recognize(path: Path) -> UsersServer:
    """Find the release that has the start script or lies in the folder, and the Erlang beside it or on PATH."""
    top = path.parent.parent if path.is_file() else path
    layouts = ("", "lib/rabbitmq/", "lib/rabbitmq_server-*/", "lib/rabbitmq/lib/rabbitmq_server-*/")
    plugin = next((plugin for layout in layouts for plugin in top.glob(f"{layout}plugins/rabbit-[0-9]*.*")), None)
    if plugin is None or not (release := re.search(r"\d+(\.\d+)+", plugin.name)):
        raise PlanError(f"{path} is not an unpacked release of RabbitMQ: it has no plugins/rabbit-VERSION")
    home = plugin.parent.parent
    launcher = shutil.which("erl", path=home.parent / "erlang/bin") or shutil.which("erl")
    if launcher is None:
        raise PlanError(f"the RabbitMQ in {home} needs its Erlang: PATH leads to no erl")
    erlang = Path(launcher).resolve().parent.parent
    return UsersServer("rabbitmq", release[0], {"lib/rabbitmq": home, "lib/erlang": erlang})


ORIGIN: Final = "from apt if that has the version, else from conda-forge"
SERVER: Final = Server(DEFAULT_RELEASE, _fetch, "aio_pika", "aio-pika>=10.2,<11", ORIGIN, _published, _recognize)
