"""Builds the command to suggest when this machine lacks a package or a privilege, as this user would have to type it.

An example is the installation of a missing program, with sudo if that is needed.
"""

import os
import shlex
import shutil
import sys
from pathlib import Path
from typing import Final

from checkers.text.passwords import masked_command
from lab.errors import Alternative
from lab.hosts.kernel.netns import in_user_namespace
from lab.hosts.privileges.sudo_user import OPTION, in_lab_image, pasteable_command, typed_command, with_sudo

PRIVILEGED: Final = "start the container with: docker run --privileged … (or podman run --privileged …)"
VERSION_2: Final = "boot the machine with the kernel option systemd.unified_cgroup_hierarchy=1"
CONTAINER_MARKS: Final = ("/.dockerenv", "/run/.containerenv")
SYSTEMD: Final = Path("/run/systemd/system")
RUN_IMAGE: Final = 'docker run --rm -it --privileged -v "$PWD:$PWD" -w "$PWD" -v brokerlab:/cache'
DNF_PACKAGES: Final = {
    "default-jdk-headless": "java-21-openjdk-devel",
    "default-jre-headless": "java-21-openjdk-headless",
    "iproute2": "iproute iproute-tc",
    "libc6-dev": "glibc-devel",
    "libnftables1": "nftables",
    "mount": "util-linux",
}
"""The Debian packages that have other names on RHEL and its relatives."""


def is_root() -> bool:
    """Return whether this is the machine's root, and not one of a user namespace."""
    return os.geteuid() == 0 and not in_user_namespace()


def in_container() -> bool:
    """Return whether this process runs in a container of Docker, Podman or Kubernetes."""
    return any(map(os.path.exists, CONTAINER_MARKS)) or "KUBERNETES_SERVICE_HOST" in os.environ


def as_root(command: str) -> str:
    """Return the command, with sudo if this user needs that."""
    return command if is_root() else f"sudo {command}"


def _uses_dnf() -> bool:
    return shutil.which("dnf") is not None


def install(packages: str) -> str:
    """Return how to install these Debian packages, or their counterparts on a machine with dnf."""
    if not _uses_dnf():
        return f"on Debian: {as_root(f'apt install {packages}')}"
    names = " ".join(DNF_PACKAGES.get(package, package) for package in packages.split())
    return f"install it: {as_root(f'dnf install {names}')}"


def image_alternatives() -> list[Alternative]:
    """Return the user's command in the lab's image; nothing inside of it, or for another program than `lab`."""
    command = pasteable_command(program=["brokerlab"])
    if not command or in_lab_image():
        return []
    purpose = "for a real cluster in the image, after `docker build -t brokerlab .` in a clone"
    return [Alternative(purpose, f"{RUN_IMAGE} {masked_command(command)}")]


def root_alternatives() -> list[Alternative]:
    """Return how the user's command gets the rights of the machine's root."""
    if not _may_use_sudo():
        privileged = Alternative("for a real cluster, start this container as root with", "docker run --privileged …")
        return [privileged, *image_alternatives()]
    command = masked_command(pasteable_command(sudo=True)) or sudo_lab()
    through_sudo = Alternative("for a real cluster, as root", command)
    return [through_sudo] if shutil.which("sudo") else image_alternatives() or [through_sudo]


def sudo_lab() -> str:
    """Return how to run this command as root. For another program than `lab` the path is given, since sudo does not
    search a virtual environment."""
    if not (typed := typed_command()):
        return f"sudo {shlex.quote(sys.executable)} …"
    return f"add {OPTION} to the command" if typed[1:2] == ["doctor"] else masked_command(with_sudo(typed))


def _may_use_sudo() -> bool:
    """Return whether sudo is the way to root. In a container without it, the container must be started otherwise."""
    return not is_root() and (not in_container() or shutil.which("sudo") is not None)


def for_privileges() -> str:
    """Return how to get the rights of the machine's root."""
    return f"needs root: {sudo_lab()}" if _may_use_sudo() else PRIVILEGED


class MissingProgramError(Exception):
    """A program is not installed; the message names its package."""


def for_device(error: Exception, module: str) -> str:
    """Return the reason and the remedy for a failed mount that needs root and this module of the kernel."""
    if not is_root():
        return f"needs the machine's root: {sudo_lab() if _may_use_sudo() else 'sudo podman run --privileged …'}"
    if isinstance(error, MissingProgramError):
        return str(error)
    if in_container():
        return f"{error}; needs `modprobe {module}` outside, then: docker run --privileged -v /dev:/dev …"
    return f"{error}; load the kernel's module: modprobe {module}"


def for_netem() -> str:
    """Return how to get the kernel's emulator of links, which tc(8) sets up."""
    if shutil.which("tc") is None:
        return install("iproute2")
    if in_container():
        return "outside the container: sudo modprobe sch_netem"
    load = as_root("modprobe sch_netem")
    return f"{install('kernel-modules-extra')} && {load}" if _uses_dnf() else load


def for_realtime() -> str:
    """Return how to get the right to real-time scheduling. Root lacks it in a cgroup without real-time budget."""
    if not is_root():
        return for_privileges()
    command = "sysctl kernel.sched_rt_runtime_us=-1"
    return f"a container needs --privileged, and outside it: sudo {command}" if in_container() else command


def for_cgroups(own: Path | None) -> str:
    """Return how to get cgroups with the controllers cpu and memory; ``own`` is this process's cgroup of version 2."""
    if own is None or not _has_controllers(own):
        return VERSION_2 if is_root() and not in_container() else for_privileges()
    if SYSTEMD.is_dir():
        return f"start the lab in a scope: systemd-run {'' if is_root() else '--user '}--scope -p Delegate=yes lab …"
    if not os.access(own, os.W_OK):
        return for_privileges()
    # A cgroup that has processes cannot pass controllers on, so they move into one below it.
    return (
        f"pass them on: (cd {shlex.quote(str(own))}; mkdir -p init; for p in $(cat cgroup.procs); "
        "do echo $p >init/cgroup.procs; done; echo +cpu +memory >cgroup.subtree_control)"
    )


def _has_controllers(own: Path) -> bool:
    """Return whether the tree of version 2 has the controller cpu; otherwise version 1 has it, or it is withheld."""
    lists = (folder / "cgroup.controllers" for folder in (own, *own.parents))
    return any(path.exists() and "cpu" in path.read_text().split() for path in lists)
