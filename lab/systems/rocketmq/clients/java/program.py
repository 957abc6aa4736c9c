"""Compiles Worker.java, which runs a host's RocketMQ Java clients, against a release's jars, and builds its command."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lab.errors import SetupError
from lab.plan.duration import NS_PER_S
from lab.plan.plan import JAVA_CLIENT, ROCKETMQ, Plan
from lab.plan.schedules.faults import fault_schedule
from lab.systems.interface.versions import version_numbers
from lab.systems.rocketmq.apache.jvm_programs import OPENED
from lab.systems.rocketmq.apache.release import Release, ReleaseMissing, java, release
from lab.systems.rocketmq.clients.configs import POISON_RETRIES, is_orderly
from lab.systems.rocketmq.clients.process import PRODUCER_GROUP
from lab.systems.rocketmq.producer_settings import producer_settings, system_properties
from lab.systems.toolchains.java_releases import compiled

SOURCE: Final = Path(__file__).with_name("Worker.java")
PARTS: Final = tuple(sorted(path for path in SOURCE.parent.glob("*.java") if path != SOURCE))
HEAP_MB: Final = 256
MODULES_KNOWN_SINCE: Final = (4, 9, 2)
"""Older clients may have Netty 4.0, which needs internals of the JDK that Java 17 hides."""


@dataclass(frozen=True, slots=True)
class JavaWorker:
    """The client of a release, and the program compiled against it."""

    release: Release
    classes: Path
    java: str

    def argv(self, plan: Plan, name_servers: tuple[str, ...], address: str, home: Path) -> list[str]:
        """Return the command line for one client host; the client's own log is written below ``home``."""
        load = plan.load
        producer = producer_settings(plan)
        return [
            self.java,
            f"-Xmx{HEAP_MB}m",
            "-XX:+UseSerialGC",
            "-XX:TieredStopAtLevel=1",  # starts sooner, and is fast enough for one worker's load
            "-XX:-UsePerfData",
            f"-Duser.home={home}",
            f"-Drocketmq.client.logRoot={home}",
            "-Drocketmq.client.logLevel=WARN",
            *self._module_options(),
            *(f"-D{name}={value}" for name, value in system_properties(plan).items()),
            "-cp",
            f"{self.classes}:{self.release.classpath}",
            SOURCE.stem,
            f"names={';'.join(name_servers)}",
            f"address={address}",
            f"topic={load.topic}",
            f"producer={PRODUCER_GROUP}",
            f"retries={load.retries}",
            f"retriesWeak={int(producer.retries_weak_answers)}",
            f"avoidsFailed={int(producer.avoids_failed_groups)}",
            f"attemptTimeout={producer.attempt_timeout_ms or 0}",
            f"transactions={int(load.traits.in_transactions)}",
            f"orderly={int(is_orderly(plan))}",
            f"compress={int(load.compress)}",
            f"poison={load.poison_share}",
            f"poisonRetries={POISON_RETRIES}",
            f"poll={load.route_poll.ns // 1_000_000}",
            f"timeout={load.operation_timeout.ns // 1_000_000}",
        ]

    def _module_options(self) -> list[str]:
        if version_numbers(self.release.version) >= MODULES_KNOWN_SINCE:
            return []
        opened = [option.replace(" ", "=") for option in OPENED]
        return ["-XX:+IgnoreUnrecognizedVMOptions", *opened]  # Java 8 has no modules


def render_warning(plan: Plan) -> str:
    """Return a warning if the plan is too short for clients to learn new routes after the last fault; empty if it is
    not."""
    if plan.awaits_service or plan.cluster.system == ROCKETMQ:  # the load goes on until sends succeed
        return ""
    last = max((fault.at_ns for fault in fault_schedule(plan, plan.seed or 0)), default=None)
    if last is None or plan.time_limit.ns - last >= plan.load.route_poll.ns:
        return ""
    return (
        f"load ends {(plan.time_limit.ns - last) / NS_PER_S:.0f} s after the last fault begins, and clients that ask "
        f"for routes every {plan.load.route_poll} may still use an old one then; change --time-limit or --route-poll"
    )


def client_release(plan: Plan) -> Release:
    """Return the release whose client the plan uses; it must be on this machine.

    Raises SetupError that says what is missing, and which command installs it.
    """
    try:
        return release(plan.load.client_version or JAVA_CLIENT, "client")
    except ReleaseMissing as missing:
        raise SetupError(f"the Java client cannot run: {missing}") from None


def java_worker(plan: Plan) -> JavaWorker:
    """Return the program for a plan, compiled if necessary. Raises SetupError."""
    client = client_release(plan)
    try:
        return JavaWorker(client, compiled(client, SOURCE, *PARTS), java())
    except ReleaseMissing as missing:
        raise SetupError(f"the Java client cannot run: {missing}") from None
