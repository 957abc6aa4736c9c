"""The logging configurations of a release's programs, with which each writes only to its node's folder."""

from html import escape
from pathlib import Path
from typing import Final

_NO_LOGGING: Final = '<configuration><root level="OFF"/></configuration>\n'
_PATTERN_OF_4: Final = "%d{yyyy-MM-dd HH:mm:ss.SSS} %level %logger - %msg%n"
_PATTERN_OF_5: Final = "%d{yyy-MM-dd HH:mm:ss,GMT+8} %p %t - %m%n"
"""That of the release's own configuration, so that the logs read like those of a user's broker."""
_LOG_FOLDER_OF_5: Final = "${user.home}/logs/rocketmqlogs"
_DEFAULT_LOG_OF_5: Final = "broker_default"
_LOGGERS_OF_5: Final = {
    "broker": ("Broker", "Common"),
    "store": ("Store", "StoreError"),
    "remoting": ("Remoting",),
    "other": (
        "AuthAudit",
        "ColdCtr",
        "Commercial",
        "Filter",
        "Pop",
        "PopLite",
        "Protection",
        "RebalanceLock",
        "RocksDB",
        "Stats",
        "TieredStore",
        "Traffic",
        "Transaction",
        "WaterMark",
    ),
}
"""The loggers that write to each log of a broker, without their prefix Rocketmq."""


def write_log_configuration(line: int, kind: str, folder: Path, conf: Path) -> tuple[str, ...]:
    """Write the logging configuration of a program of RocketMQ 4 or 5 (`line`) into `conf`, and return the JVM's
    options for it.

    4.x finds its file by name, and logs to `folder`. The jars of 5.x contain configurations that write below user.home.
    That of the broker has 20 files with a thread for each, which costs CPU time and loses the last lines at a kill.
    """
    appender = _appender_xml("file", str(folder / f"{kind}-release.log"), _PATTERN_OF_4)
    (conf / f"logback_{kind}.xml").write_text(_logback_xml([appender], root="file"), encoding="utf-8")
    (conf / "logback_tools.xml").write_text(_NO_LOGGING, encoding="utf-8")  # for mqadmin
    if line == 4 or kind != "broker":
        return ()
    file = conf / "rmq.broker.logback.xml"
    file.write_text(_version_5_broker_xml(), encoding="utf-8")
    return (f"-Drmq.logback.configurationFile={file}",)


def _version_5_broker_xml() -> str:
    """Return the logback XML for a broker of RocketMQ 5, which sends all its loggers to a few files."""
    logs = (*_LOGGERS_OF_5, _DEFAULT_LOG_OF_5)
    appenders = [_appender_xml(log, f"{_LOG_FOLDER_OF_5}/{log}.log", _PATTERN_OF_5) for log in logs]
    loggers = [
        f'<logger name="Rocketmq{logger}" additivity="false"><appender-ref ref="{log}"/></logger>'
        for log, names in _LOGGERS_OF_5.items()
        for logger in names
    ]
    return _logback_xml([*appenders, *loggers], root=_DEFAULT_LOG_OF_5)


def _appender_xml(name: str, file: str, pattern: str) -> str:
    """Return the logback XML element that writes log lines in this pattern to a file."""
    content = f"<file>{escape(file, quote=False)}</file><encoder><pattern>{pattern}</pattern></encoder>"
    return f'<appender name="{name}" class="ch.qos.logback.core.FileAppender">{content}</appender>'


def _logback_xml(elements: list[str], root: str) -> str:
    """Return a whole logback XML file with these elements, whose root logger writes to the appender named `root`."""
    root_logger = f'<root level="INFO"><appender-ref ref="{root}"/></root>'
    return "\n".join(("<configuration>", *elements, root_logger, "</configuration>", ""))
