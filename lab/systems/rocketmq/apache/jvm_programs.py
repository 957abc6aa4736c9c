"""The command lines of a release's name server, broker and proxy: small heaps, files in their own folders, one JVM
for each.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.systems.downloads.jvm_locale import locale_prefix, locale_variables
from lab.systems.rocketmq.apache.log_configuration import write_log_configuration
from lab.systems.rocketmq.apache.release import UNVERIFIED, Release, java
from lab.systems.rocketmq.setting_values import with_defaults

MAIN: Final[Mapping[str, str]] = {
    "namesrv": "org.apache.rocketmq.namesrv.NamesrvStartup",
    "broker": "org.apache.rocketmq.broker.BrokerStartup",
    "proxy": "org.apache.rocketmq.proxy.ProxyStartup",
}
# Megabytes of heap and of direct memory: three name servers and five brokers fit on a machine with 8 GiB. The
# releases' own scripts use 4 and 8 GiB of heap for each. Direct memory is taken only when needed: each thread of a
# broker that stores or reads back a message takes 4 MB, and POP, transactions and timers use more than 64 threads.
MEMORY: Final[Mapping[str, tuple[int, int]]] = {"namesrv": (128, 64), "broker": (512, 2048), "proxy": (256, 256)}
# 4.x and 5.x use internals of the JDK to free mapped files. Java 8 ignores this variable and does not need it.
OPENED: Final = tuple(
    f"--add-{verb} java.base/{package}=ALL-UNNAMED"
    for verb, package in (
        ("exports", "jdk.internal.ref"),
        ("opens", "java.nio"),
        ("opens", "sun.nio.ch"),
        ("opens", "java.lang"),
        ("opens", "jdk.internal.ref"),
        ("opens", "jdk.internal.misc"),
    )
)
TIMER_WHEEL: Final = "timerWheelEnable"
ADMIN: Final = "org.apache.rocketmq.tools.command.MQAdminStartup"


@dataclass(frozen=True, slots=True)
class JavaProgram:
    """A command line, and the environment variables it needs."""

    argv: tuple[str, ...]
    env: Mapping[str, str]


def compiler_options(line: int, kind: str, settings: Mapping[str, str]) -> tuple[str, ...]:
    """Return the options that limit a node of RocketMQ 4 or 5 to the first JIT compiler, unless it needs both.

    In a JVM that starts under load, or again after a kill, the second compiler would be busy for longer than a run
    lasts. A broker with a timer wheel needs it: it compares 37 MB byte by byte every second (TimerWheel.flush), which
    takes three quarters of a core with the first compiler's code.
    """
    has_timer_wheel = line == 5 and kind == "broker" and with_defaults(settings)[TIMER_WHEEL] == "true"
    return () if has_timer_wheel else ("-XX:TieredStopAtLevel=1",)


def java_program(release: Release, kind: str, folder: Path, options: Sequence[str] = ()) -> JavaProgram:
    """Return how to run ``namesrv`` or ``broker`` with the property file ``folder/KIND.conf``, or ``proxy`` with
    ``folder/proxy.json``; it writes only to ``folder``.

    Raises ReleaseMissing without Java.
    """
    home = folder / "home"
    conf = home / "conf"
    conf.mkdir(parents=True, exist_ok=True)
    logging_options = write_log_configuration(release.line, kind, folder, conf)
    heap, direct = MEMORY[kind]
    argv = (
        release.java,
        "-Xms32m",
        f"-Xmx{heap}m",
        f"-XX:MaxDirectMemorySize={direct}m",
        "-XX:+UseSerialGC",
        "-XX:-OmitStackTraceInFastThrow",
        "-XX:-UsePerfData",
        *UNVERIFIED,
        # A certificate for each start takes seconds. Only the clients of a proxy use TLS by default.
        f"-Dtls.server.mode={'permissive' if kind == 'proxy' else 'disabled'}",
        f"-Duser.home={home}",
        f"-Djava.io.tmpdir={home}",
        f"-Drocketmq.home.dir={home}",
        *logging_options,
        *options,
        "-cp",
        release.classpath,
        MAIN[kind],
        *(("-pc", str(folder / "proxy.json")) if kind == "proxy" else ("-c", str(folder / f"{kind}.conf"))),
    )
    return JavaProgram(argv, {"ROCKETMQ_HOME": str(home), "JDK_JAVA_OPTIONS": " ".join(OPENED), **locale_variables()})


def admin_command(release: Release, folder: Path) -> list[str]:
    """Return how to run the release's mqadmin in the home of a node that `java_program` has prepared in ``folder``.

    Raises ReleaseMissing without Java.
    """
    home = folder.absolute() / "home"
    options = ("-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", f"-Duser.home={home}")
    return ["env", f"ROCKETMQ_HOME={home}", *locale_prefix(), java(), *options, "-cp", release.classpath, ADMIN]
