"""Runs a name server, a broker or a proxy as a program: configuration, log, event loop, signals, exit code.

Exit codes: 0 stopped by a signal, 2 wrong usage or configuration, 4 a resource of the machine is missing (the port is
in use, no disk space, no permission), 70 a defect of this program.
"""

import asyncio
import contextlib
import gc
import io
import logging
import signal
import sys
from collections.abc import Callable, Coroutine, Mapping
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Any, TextIO, cast
lazy import traceback

lazy import uvloop

from nodes.clock import SystemClock, day
from nodes.config import BrokerConfig, ConfigError, Loaded, NamesrvConfig, load_broker, load_namesrv
from nodes.log import EventLog
from nodes.output_files import FileFormat, Output, OutputRefusedError, refuse_overwriting
from nodes.remoting.server import ListenError
from nodes.store.disk import DiskLocked
from nodes.store.errors import StoreCorrupt
lazy from nodes.broker.broker import run as serve_broker
lazy from nodes.namesrv.service import run as serve_namesrv

__all__ = [
    "EXIT_CONFIG",
    "EXIT_DEFECT",
    "EXIT_MACHINE",
    "EXIT_OK",
    "print_line",
    "refuse_optimised",
    "run_broker",
    "run_namesrv",
    "run_node",
]

_EVENT_LOG = FileFormat("a log of events", rb'\{"t_ns":|\0')  # a power cut may leave zeros

EXIT_OK = 0
EXIT_CONFIG = 2
EXIT_MACHINE = 4
EXIT_DEFECT = 70

Ready = Callable[[str], None]
"""Callback for the moment when the node serves. Called once, with its address."""


type Serve[ConfigT] = Callable[[ConfigT, EventLog, asyncio.Event, Ready], Coroutine[Any, Any, None]]
"""The main coroutine of a node. It calls `Ready` when it serves, and ends after the event was set."""


def print_line(text: str, stream: TextIO | None = None) -> None:
    """Write one line for the user, by default to stderr. Errors, such as a closed pipe, are ignored."""
    with contextlib.suppress(OSError, ValueError):
        out = stream if stream is not None else sys.stderr
        encoding = out.encoding or "utf-8"  # a terminal or a locale may not support every character
        out.write(text.encode(encoding, "backslashreplace").decode(encoding) + "\n")
        out.flush()


def refuse_optimised() -> bool:
    """Print an error and return True if Python runs without assertions (-O), which nodes do not allow."""
    if sys.flags.optimize:
        print_line(
            "nodes refuse to run under python -O or PYTHONOPTIMIZE: their assertions are part of what keeps data safe"
        )
        return True
    return False


def run_namesrv(
    path: Path | None,
    overrides: Mapping[str, str],
    *,
    log_path: Path | None,
    name: str,
    ready: Ready,
    as_rocketmq: bool = False,
) -> int:
    """Run a name server until SIGTERM or SIGINT. Returns the exit code."""

    def load() -> tuple[Loaded[NamesrvConfig], str]:
        loaded = load_namesrv(path, overrides, as_rocketmq=as_rocketmq)
        return loaded, name or f"namesrv:{loaded.config.listen_port}"

    async def serve(config: NamesrvConfig, log: EventLog, stop: asyncio.Event, ready: Ready) -> None:
        await serve_namesrv(config, log, stop, ready)

    return run_node(load, serve, log_path, ready, "namesrv" if as_rocketmq else "")


def run_broker(
    path: Path | None,
    overrides: Mapping[str, str],
    *,
    log_path: Path | None,
    name: str,
    ready: Ready,
    as_rocketmq: bool = False,
    beside: Callable[[BrokerConfig, EventLog, asyncio.Event], Coroutine[Any, Any, None]] | None = None,
) -> int:
    """Run a broker until SIGTERM or SIGINT. Returns the exit code.

    `beside` runs in the same event loop from the moment when the broker serves, and ends after the event was set."""

    def load() -> tuple[Loaded[BrokerConfig], str]:
        loaded = load_broker(path, overrides, as_rocketmq=as_rocketmq)
        return loaded, name or f"{loaded.config.broker_name}:{loaded.config.broker_id}"

    async def serve(config: BrokerConfig, log: EventLog, stop: asyncio.Event, ready: Ready) -> None:
        companions: list[asyncio.Task[None]] = []

        def on_ready(address: str) -> None:
            ready(address)
            if beside is not None:
                companions.append(asyncio.create_task(beside(config, log, stop)))

        await serve_broker(config, log, stop, on_ready, config_path=None if path is None else str(path))
        stop.set()
        await asyncio.gather(*companions)

    return run_node(load, serve, log_path, ready, "broker" if as_rocketmq else "")


def run_node[ConfigT](
    load: Callable[[], tuple[Loaded[ConfigT], str]],
    serve: Serve[ConfigT],
    log_path: Path | None,
    ready: Ready,
    log_name: str,
) -> int:
    """Run a node until a signal stops it. Returns the exit code.

    If there is no `log_path`, the log is written to the file `log_name` in the folder of RocketMQ's logs."""
    for number in (signal.SIGTERM, signal.SIGINT):
        # Until the event loop handles these signals, the node does not serve yet and can simply exit.
        signal.signal(number, lambda *_: sys.exit(EXIT_OK))
    try:
        loaded, name = load()
    except ConfigError as error:
        return _report_config_error(error)
    try:
        refuse_overwriting([Output("--log", log_path, _EVENT_LOG)] if log_path else [])
    except OutputRefusedError as error:
        print_line(str(error))
        return EXIT_CONFIG
    file = _log_file(log_name) if log_name and log_path is None else None
    try:
        log = EventLog(name, log_path, text=sys.stderr if file is None else cast(TextIO, file))
    except OSError as error:
        print_line(f"cannot write the log {log_path}: {error.strerror}")
        return EXIT_MACHINE
    if loaded.without_effect:
        log.event("config-without-effect", keys=loaded.without_effect)
    for warning in loaded.warnings:
        log.warning("config", text=warning)
    try:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(_until_stopped(serve, loaded.config, log, ready, file))
    except ListenError as error:
        print_line(f"{error}; stop the program that holds the port, or set another one (listenPort, haListenPort)")
        log.error("cannot-listen", reason=str(error))
        return EXIT_MACHINE
    except ConfigError as error:
        return _report_config_error(error)
    except StoreCorrupt as error:
        print_line(f"the store cannot be used as it is: {error}")
        log.error("store-corrupt", reason=str(error))
        return EXIT_MACHINE
    except DiskLocked as error:
        print_line(f"another process uses the store {error.filename}: stop it, or set another storePathRootDir")
        log.error("store-in-use", reason=str(error))
        return EXIT_MACHINE
    except OSError as error:
        where = f" {error.filename}" if error.filename else ""
        print_line(f"the machine refused: {error.strerror or error}{where}")
        log.error("machine-refused", reason=str(error))
        return EXIT_MACHINE
    except KeyboardInterrupt:
        return EXIT_OK
    except Exception as error:
        traceback.print_exc()
        log.error("defect", reason=f"{type(error).__name__}: {error}")
        return EXIT_DEFECT
    finally:
        log.close()
        if file is not None:
            file.close()
    return EXIT_OK


def _report_config_error(error: ConfigError) -> int:
    """Print all problems of a configuration. Returns the exit code."""
    for problem in error.problems:
        print_line(f"configuration: {problem}")
    return EXIT_CONFIG


def _log_file(name: str) -> LogFile | None:
    """The log file in the folder of RocketMQ's logs, or None if it cannot be created."""
    try:
        return LogFile(name)
    except OSError as error:
        print_line(f"no log file: {error.strerror} {error.filename}")
        return None


async def _until_stopped[ConfigT](
    serve: Serve[ConfigT], config: ConfigT, log: EventLog, ready: Ready, file: LogFile | None
) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()

    def request_stop(number: signal.Signals) -> None:
        log.event("stop-asked", signal=number.name)
        stop.set()

    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, request_stop, number)

    def on_ready(address: str) -> None:
        # Objects that were created during the start live as long as the program, so garbage collections can skip them.
        gc.collect()
        gc.freeze()
        ready(address)
        if file is not None:
            file.serving = True

    await serve(config, log, stop, on_ready)


# --- Log files in the place of RocketMQ's: ~/logs/rocketmqlogs/broker.log and namesrv.log, rotated.

_MAX_BYTES = 64 * 1024 * 1024
_BACKUP_COUNT = 10
_IMPORTANT_LEVELS = (" WARNING ", " ERROR ")


class LogFile(io.TextIOBase):
    """A text stream that writes every event to the log file, and important ones to stderr, too.

    Until the program serves, and always if stderr is a terminal, all events are written to stderr. Later it gets only
    warnings and errors: `nohup` redirects stderr to a file that is never rotated.
    """

    def __init__(self, program: str) -> None:
        path = Path.home() / "logs" / "rocketmqlogs" / f"{program}.log"
        path.parent.mkdir(parents=True, exist_ok=True)
        self._file = _SilentRotatingHandler(path, maxBytes=_MAX_BYTES, backupCount=_BACKUP_COUNT, encoding="utf-8")
        self.serving = False

    def write(self, text: str) -> int:
        """Write one event, which is a whole line.

        In the file it is preceded by the date, since that may span months.
        """
        self._file.emit(logging.makeLogRecord({"msg": f"{day(SystemClock().now_ms())} {text.rstrip()}"}))
        if not self.serving or sys.stderr.isatty() or any(word in text for word in _IMPORTANT_LEVELS):
            sys.stderr.write(text)
            sys.stderr.flush()
        return len(text)

    def close(self) -> None:
        """Close the file."""
        self._file.close()
        super().close()


class _SilentRotatingHandler(RotatingFileHandler):
    def handleError(self, record: logging.LogRecord) -> None:  # noqa: N802 as logging calls it
        """Ignore errors of writing the log, for example on a full disk: the node goes on without it."""
