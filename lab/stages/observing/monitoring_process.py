"""Runs the user's monitoring on a host of its own during a run, and records its alerts as events of the history."""

import asyncio
import contextlib
import os
import re
import shlex
import signal
import socket
import sys
from collections.abc import Callable, Mapping
from typing import Final
from urllib.parse import urlsplit

from checkers.text.passwords import command_secrets, masked_shell_command, masked_text
from lab.errors import PlanError, SetupError
from lab.hosts.manifest import start_ticks
from lab.infrastructure import Hosts
from lab.interpreter import python_command
from lab.monitor.rules import SINGLE_COPY
from lab.plan.mistakes import without_tokens
from lab.plan.plan import OWN_MONITOR, Monitor
from lab.stages.observing.alert_webhook import alerts_in, message_in, serve_posts

RecordEvent = Callable[[str, object], None]
CHECK_TIMEOUT_S: Final = 60.0
"""The time limit for one run of a check command; after it the command is killed."""
STOP_GRACE_S: Final = 3.0
MAX_TEXT_CHARS: Final = 500
CANNOT_RUN_EXIT_CODES: Final = (126, 127)
"""Exit codes of a shell for a command that does not exist or cannot be executed."""
CHECK_ALERT_NAME: Final = "check"
IGNORED_OUTPUT_EVENT: Final = "monitor-unheard"
"""The event for output that may have been meant as an alert, and does not count as one."""
_DIGITS: Final = re.compile(r"\d+")


class MonitoringProcess:
    """Runs the monitoring command of a plan on its host. ``record_event`` writes an event of the lab."""

    def __init__(self, monitor: Monitor, hosts: Hosts, host: str, name_servers: str, record_event: RecordEvent) -> None:
        """Prepare to run the plan's ``monitor`` on ``host``. Nothing runs or listens before `start`."""
        self._monitor = monitor
        self._hosts = hosts
        self._host = host
        self._name_servers = name_servers
        self._record_event = record_event
        self._firing_alert_ids: set[str] = set()
        self._tasks: list[asyncio.Task[None]] = []
        self._servers: list[asyncio.Server] = []
        self._process: asyncio.subprocess.Process | None = None
        self._webhook_url = ""
        self._has_output = asyncio.Event()
        self._is_periodic_check = _is_periodic_check(monitor)
        self._posted_messages: list[str] = []
        """What the check command has posted in its current run."""
        self._usual_lines: set[str] | None = None
        """The lines of the check command's first run, without their numbers."""
        self._has_warned_of_ignored_output = False

    async def start(self) -> None:
        """Open the webhook for alerts, and start the monitoring command. Raises SetupError if it cannot be run.

        Where possible, wait for the command's first poll: a monitor can miss a node only after it has seen that node.
        """
        await self._open_webhooks()
        self._record_event(
            "monitor", {"command": masked_shell_command(self._monitor.command), "every_s": self._monitor.every.s}
        )
        if not self._monitor.command:  # alerts come only through the webhook
            return
        if self._is_periodic_check:
            await self._check()
            self._tasks.append(asyncio.create_task(self._check_repeatedly()))
        else:
            await self._start_lasting_monitor()

    async def _open_webhooks(self) -> None:
        """Listen for posted alerts on the monitoring's host, and also at the plan's address if it names one."""
        with self._hosts.run_inside(self._host):
            webhook = socket.create_server(("127.0.0.1", 0))
        await self._serve_webhook(webhook)
        self._webhook_url = f"http://127.0.0.1:{webhook.getsockname()[1]}/"
        if self._monitor.webhook:
            await self._serve_webhook(_listening_socket(self._monitor.webhook))

    async def _start_lasting_monitor(self) -> None:
        """Start a monitor that keeps running, and follow its output. For `lab monitor`, wait for its first line."""
        await self._spawn()
        assert self._process is not None
        self._tasks.append(asyncio.create_task(self._read_output(self._process)))
        self._tasks.append(asyncio.create_task(self._report_exit(self._process)))
        if self._monitor.command == OWN_MONITOR:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CHECK_TIMEOUT_S):
                    await self._has_output.wait()

    async def stop(self) -> None:
        """End everything that `start` started."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        if self._process is not None:
            await _end_process_group(self._process)
        for server in self._servers:
            server.close()

    async def _serve_webhook(self, sock: socket.socket) -> None:
        """Start an HTTP server on this socket that receives the monitoring's alerts."""
        self._servers.append(await serve_posts(sock, self._handle_post))

    def _handle_post(self, body: bytes) -> None:
        """Record the alerts in a post to the webhook.

        A plain-text message does not say when its alert ends. So it counts only for a periodic check command, whose
        next run can end the alert; otherwise it causes a warning.
        """
        has_structured_alerts = self._record_alerts_in(body)
        if has_structured_alerts:
            return
        message = message_in(body)
        if not message:
            return
        if self._is_periodic_check:
            self._posted_messages.append(message)  # keeps the alert firing even if the command exits with 0
            self._record_alert(name=CHECK_ALERT_NAME, firing=True, text=message, identity=CHECK_ALERT_NAME)
        else:
            self._report_ignored_output(
                f"a post does not say whether an alert begins or ends, and was left out: {message}"
            )

    def _record_alerts_in(self, body: bytes) -> bool:
        """Record the alerts in a post or in a line of output. Returns whether there were any."""
        alerts = list(alerts_in(body))
        for name, firing, text, identity in alerts:
            self._record_alert(name, firing, text, identity)
        return bool(alerts)

    def _report_ignored_output(self, text: str) -> None:
        """Record, once in a run, that the monitoring has produced output that was not counted as an alert."""
        if not self._has_warned_of_ignored_output:
            self._has_warned_of_ignored_output = True
            self._record_event(IGNORED_OUTPUT_EVENT, self._shown(text))

    def _record_alert(self, name: str, firing: bool, text: str, identity: str) -> None:
        """Record the beginning or the end of one alert; a repeated message is ignored."""
        if name == SINGLE_COPY and self._monitor.command == OWN_MONITOR:
            return  # it has seen all brokers before the first fault, so this is about the plan's topology
        was_firing = identity in self._firing_alert_ids
        if firing == was_firing:
            return
        if firing:
            self._firing_alert_ids.add(identity)
        else:
            self._firing_alert_ids.discard(identity)
        state = "firing" if firing else "resolved"
        self._record_event("alert", {"name": name, "state": state, "text": self._shown(text), "id": identity})

    def _shown(self, output: str) -> str:
        """Return the beginning of the monitoring's output, without the passwords of its command."""
        return masked_text(output, command_secrets(self._argv()))[:MAX_TEXT_CHARS]

    def _argv(self) -> list[str]:
        """Return the command line of the monitoring: the user's shell command, or `lab monitor`."""
        monitor = self._monitor
        if monitor.command != OWN_MONITOR:
            return ["sh", "-c", monitor.command]
        config = ["-c", monitor.config] if monitor.config else []
        options = ["-n", self._name_servers, "--every", str(monitor.every), "--json", *config]
        return python_command("lab", "monitor", *options)

    def _environment(self) -> Mapping[str, str]:
        """Return the monitoring's environment, which tells it the name servers and where to post alerts."""
        variables = {
            "NAMESRV_ADDR": self._name_servers,
            "BROKERLAB_WEBHOOK": self._webhook_url,
            "PYTHONUNBUFFERED": "1",
        }
        tools_folder = os.path.dirname(sys.executable)  # has `lab` and `mqadmin`
        path = [os.environ.get("PATH", os.defpath), tools_folder]
        return {**os.environ, **variables, "PATH": os.pathsep.join(path)}

    async def _spawn(self) -> asyncio.subprocess.Process:
        """Start the monitoring command on its host, in a process group of its own. Raises SetupError."""
        try:
            self._process = await asyncio.create_subprocess_exec(
                *self._hosts.exec_argv(self._host, self._argv()),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.STDOUT,
                env=self._environment(),
                start_new_session=True,
            )
        except OSError as error:
            raise SetupError(f"the monitoring cannot be started: {error.strerror}") from None
        return self._process

    async def _read_output(self, process: asyncio.subprocess.Process) -> None:
        """Read the monitor's output: each line of JSON may be an alert, other lines are ignored."""
        assert process.stdout is not None
        while True:
            try:
                line = await process.stdout.readline()
            except ValueError:  # the line is longer than any alert
                continue
            self._has_output.set()
            if not line:
                return
            self._record_alerts_in(line)

    async def _report_exit(self, process: asyncio.subprocess.Process) -> None:
        """Wait until the monitoring command exits, and record that as a failure, since it should keep running."""
        code = await process.wait()
        self._record_event("monitor-failed", f"the monitoring command ended by itself with exit code {code}")

    async def _check_repeatedly(self) -> None:
        """Run the check command at the plan's interval until cancelled, and record each failure to run it."""
        while True:
            await asyncio.sleep(self._monitor.every.s)
            try:
                await self._check()
            except SetupError as error:  # not fatal, since the command has worked before
                self._record_event("monitor-failed", str(error))

    async def _check(self) -> None:
        """Run the check command once. An exit code other than 0, a printed alarm or a posted message begins an alert;
        the next run without any of them ends it."""
        self._posted_messages.clear()
        process = await self._spawn()
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                output, _ = await process.communicate()
        except TimeoutError:
            await _end_process_group(process)
            self._record_event(
                "monitor-failed", f"the check command took more than {CHECK_TIMEOUT_S:g} s and was killed"
            )
            return
        text = output.decode(errors="replace").strip()
        if process.returncode in CANNOT_RUN_EXIT_CODES:
            command = shlex.quote(masked_shell_command(self._monitor.command))
            raise SetupError(f"--monitor {command} cannot be run: {self._shown(text)}")
        self._record_check_result(text, process.returncode)

    def _record_check_result(self, output: str, exit_code: int | None) -> None:
        """Record the result of one run of the user's check command.

        Its alert fires if the command has failed, has posted a message, or has printed the plan's alarm text. Without
        such a text, a new line in the output of a successful run may be an overlooked alarm, and causes a warning.
        """
        lines = output.splitlines()
        alarm_keyword = self._monitor.alarm
        alarm_lines = [line for line in lines if alarm_keyword in line] if alarm_keyword else []
        alarms = self._posted_messages + alarm_lines
        is_firing = bool(alarms) or exit_code != 0
        description = "\n".join(alarms) or output or f"exit code {exit_code}"
        self._record_alert(name=CHECK_ALERT_NAME, firing=is_firing, text=description, identity=CHECK_ALERT_NAME)
        unusual = self._first_unusual_line(lines)
        if unusual is not None and not is_firing and not alarm_keyword:
            self._report_ignored_output(
                f"the check exited with 0, which means that all is well, and printed {unusual.strip()[:200]!r}: if "
                "that is an alarm, name its text with --monitor-alarm TEXT"
            )

    def _first_unusual_line(self, lines: list[str]) -> str | None:
        """Return the first line that the check command did not print in its first run, ignoring numbers."""
        if self._usual_lines is None:
            self._usual_lines = {_DIGITS.sub("", line) for line in lines}
        return next((line for line in lines if _DIGITS.sub("", line) not in self._usual_lines), None)


def _is_periodic_check(monitor: Monitor) -> bool:
    """Return whether the monitoring is a command that exits after each check. The lab's own monitor keeps running."""
    keeps_running = monitor.command == OWN_MONITOR or monitor.stays
    return bool(monitor.command) and not keeps_running


def _listening_socket(address: str) -> socket.socket:
    """Return a socket that listens at HOST:PORT for alerts from other machines. Raises PlanError and SetupError."""
    try:
        parts = urlsplit(f"//{address}")
        if not parts.hostname or parts.port is None:
            raise ValueError(address)
        return socket.create_server((parts.hostname, parts.port))
    except ValueError:
        raise PlanError(f"monitor.webhook = {without_tokens(address)!r}: HOST:PORT is expected") from None
    except OSError as error:
        raise SetupError(f"monitor.webhook: cannot listen on {address}: {error.strerror}") from None


async def _end_process_group(process: asyncio.subprocess.Process) -> None:
    """End a command and all processes that it started: with SIGTERM, and with SIGKILL if it outlasts `STOP_GRACE_S`."""
    has_exited = process.returncode is not None
    is_pid_reused = has_exited and start_ticks(process.pid) is not None  # another process has that pid now
    if is_pid_reused:
        return
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, number)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(STOP_GRACE_S):
                await process.wait()
                return
