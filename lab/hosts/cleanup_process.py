"""A small process that outlives a killed lab for a moment, to end what the lab could not end itself.

The death signal reaches the processes that the lab started, but not *their* children (for example the JVM that a shell
wrapper started). The cleanup process, a shell in its own session, holds one end of a pipe. When the lab ends for any
reason, the pipe is closed. The shell then kills every process group and cgroup that it was given, removes the cgroups
and the lab's temporary folder, and ends. A node that had almost no CPU time may take long to die, so the shell
tries for a minute.
"""

import contextlib
import os
import subprocess
from pathlib import Path

CLOSE_WAIT_S = 10.0

_SCRIPT = r"""
groups=
folders=
temporary=
while read -r verb pid; do
  [ "$verb" = folder ] && folders="$folders $pid" && continue
  [ "$verb" = temporary ] && temporary=$pid && continue
  kept=
  for group in $groups; do [ "$group" = "$pid" ] || kept="$kept $group"; done
  groups=$kept
  [ "$verb" = add ] && groups="$groups $pid"
done
for group in $groups; do kill -s KILL -- "-$group"; done
[ -n "$1" ] && [ -e "$1/cgroup.kill" ] && echo 1 > "$1/cgroup.kill"
[ -n "$temporary" ] && rm -rf -- "$temporary"
remove() { for folder; do [ -d "$folder" ] && { rmdir "$folder" || left=yes; }; done; }
pause=0.02
tries=0
while [ $tries -lt 200 ]; do
  left=
  remove $folders
  [ -n "$1" ] && remove "$1"/*/*/ "$1"/*/ "$1"
  [ -z "$left" ] && break
  tries=$((tries + 1))
  [ $tries -lt 20 ] || pause=0.3
  sleep $pause
done
"""


class CleanupProcess:
    """The lab's handle of its cleanup process."""

    def __init__(self, cgroup: Path | None) -> None:
        self._shell = subprocess.Popen(
            ["sh", "-c", _SCRIPT, "brokerlab-cleanup", str(cgroup or "")],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,  # Ctrl-C at the terminal must reach only the lab
            cwd="/",
        )

    @property
    def pid(self) -> int:
        """The process id of the shell."""
        return self._shell.pid

    def add(self, group: int) -> None:
        """Have this process group killed when the lab has ended."""
        self._send("add", group)

    def drop(self, group: int) -> None:
        """Forget a process group: it has ended, and the kernel may reuse its number for another one."""
        self._send("drop", group)

    def add_folder(self, cgroup: Path) -> None:
        """Have this cgroup removed, too, when the lab has ended. Its path must not contain blanks."""
        self._send("folder", str(cgroup))

    def remove_temporary(self, folder: Path) -> None:
        """Have this folder deleted with its content when the lab has ended. The shell remembers only one."""
        if "\n" not in str(folder.absolute()):  # the shell would take the first line for the whole path
            self._send("temporary", str(folder.absolute()))

    def close(self) -> None:
        """End the cleanup process; it kills all process groups that were not dropped. Blocking, a few ms."""
        assert self._shell.stdin is not None
        with contextlib.suppress(OSError):
            self._shell.stdin.close()
        try:
            self._shell.wait(CLOSE_WAIT_S)
        except subprocess.TimeoutExpired:
            self._shell.kill()
            self._shell.wait()

    def _send(self, verb: str, group: int | str) -> None:
        assert self._shell.stdin is not None
        with contextlib.suppress(OSError):  # somebody killed the shell; the death signals remain
            self._shell.stdin.write(os.fsencode(f"{verb} {group}\n"))
            self._shell.stdin.flush()
