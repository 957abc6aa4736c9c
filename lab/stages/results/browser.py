"""`lab open`: opens an HTML report in the user's browser, or says which command does."""

import getpass
import os
import shlex
import socket
import sys
import urllib.parse
import webbrowser
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from lab.errors import PlanError
from lab.hosts.manifest import owner_of
from lab.hosts.privileges.remedies import in_container
from lab.hosts.privileges.sudo_user import in_lab_image
from lab.recording.rundir import RunDir

COPY: Final = "brokerlab-report.html"
OPEN_COPY: Final = f'python3 -m webbrowser "file://$PWD/{COPY}"'
"""Works on Linux and macOS alike. The report is one file that needs no other."""


def show_report(folder: RunDir) -> str:
    """Open the report of a run.

    Returns its path; if no browser opened, also the reason and a command that shows the page. Raises PlanError without
    a report.
    """
    folder = RunDir(folder.path.resolve())
    if not folder.report.is_file():
        owner = owner_of(folder.manifest)
        if owner is not None and owner.alive():
            raise PlanError(f"{folder.path} still runs; its report is written at the end")
        raise PlanError(f"{folder.path} has no report; create one with: lab report {shlex.quote(str(folder.path))}")
    return show_page(folder.report)


def show_assessment(page: Path) -> str:
    """Do the same for the page of an assessment."""
    if not page.is_file():
        raise PlanError(f"{page.parent} has no page yet; `lab assess` writes it at the end")
    return show_page(page.resolve())


def show_page(page: Path) -> str:
    """Do the same for the absolute path of any page."""
    reason = _reason_against_browser(os.geteuid(), os.environ)
    if not reason and webbrowser.open(page.as_uri()):
        return f"{page}"
    where, command = _command_that_shows(page, os.environ)
    return f"{page}\n{reason or 'no browser was found'}; to see the page, type this {where}:\n  {command}"


def _reason_against_browser(uid: int, environment: Mapping[str, str]) -> str:
    """Return the reason why no browser can be started, or an empty text."""
    if uid == 0:
        return "a browser is not started as root"
    if sys.platform != "darwin" and not _has_display(environment) and not environment.get("BROWSER"):
        return "there is no graphical display for a browser"
    return ""


def _has_display(environment: Mapping[str, str]) -> bool:
    return bool(environment.get("DISPLAY") or environment.get("WAYLAND_DISPLAY"))


def _command_that_shows(report: Path, environment: Mapping[str, str]) -> tuple[str, str]:
    """Return where the user has to type a command to see this page, and the command."""
    path = shlex.quote(str(report))
    connection = environment.get("SSH_CONNECTION", "").split()
    if len(connection) != 4:
        if environment.get("WSL_DISTRO_NAME"):
            return "here", f'explorer.exe "$(wslpath -w {path})"'
        if in_lab_image():  # the current folder is the user's, and the container will be gone
            relative = shlex.quote(urllib.parse.quote(os.path.relpath(report)))
            return "outside the container", f'python3 -m webbrowser "file://$PWD/"{relative}'
        if in_container():
            source = shlex.quote(f"{socket.gethostname()}:{report}")
            return "outside the container", f"docker cp {source} {COPY} && {OPEN_COPY}"
        if _has_display(environment):
            return "as the user of the desktop", f"xdg-open {path}"
    address, port = connection[2:] if len(connection) == 4 else (socket.gethostname(), "22")
    try:
        login = f"{environment.get('SUDO_USER') or getpass.getuser()}@{address}"
    except KeyError, OSError:  # the user has no entry in /etc/passwd
        login = address
    ssh = ["ssh", *([] if port == "22" else ["-p", port]), login, f"cat {path}"]
    return "on your own computer", f"{shlex.join(ssh)} >{COPY} && {OPEN_COPY}"
