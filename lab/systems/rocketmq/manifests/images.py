"""Makes the file of each broker that a workload runs, and finds the name servers and controllers beside it."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from lab.settings.deployment import BROKER, Ready, Spread
from lab.settings.formats.container_start import Start
from lab.settings.formats.entries import FormatError
from lab.settings.formats.placed_texts import Placed, text_of
from lab.settings.formats.yaml_documents import REPLICAS_MAX
from lab.settings.formats.yaml_tables import LimitError
from lab.systems.config_parsing.container_servers import Images, Server, option_of, property_of
from lab.systems.rocketmq.deployment.brokers import BROKER_KEYS, CONTROLLED, ELECTS, dledger_members
from lab.systems.rocketmq.deployment.containers import Container

WITH_PROXY: Final = "--enable-proxy"
MAJORS: Final = (4, 5)
NAMESRV: Final = "namesrv"
CONTROLLER: Final = "controller"
PROGRAMS: Final = {
    BROKER: r"mqbroker|.*\.BrokerStartup",
    NAMESRV: r"mqnamesrv|.*\.NamesrvStartup",
    CONTROLLER: r"mqcontroller|.*\.ControllerStartup",
}
CHART_ROLE: Final = "ROCKETMQ_PROCESS_ROLE"
CHART_PREFIX: Final = "ROCKETMQ_CONF_"
"""The variables of the chart by itboon, whose script makes a group of each replica of a StatefulSet."""
ASK: Final = "assess a dump of the running cluster (`mqadmin getBrokerConfig -n ADDR -c CLUSTER`)"


def _read(server: Server) -> None:
    start = server.start
    container = _container(start)
    role = _role(start, container)
    server.roles = (role,) if role else ()
    server.link = "rocketmq"
    server.take_version(MAJORS)
    if role == BROKER and start.workload.is_inferred and not _broker_files(start):
        server.roles = ()  # the file is that of another program
    elif role == BROKER:
        try:
            _read_brokers(server)
        except LimitError:
            raise
        except FormatError as error:  # an audit still judges the other brokers
            server.started_by[server.file_name(role)] = replace(container, unknown=str(error))
            server.ignored_files += _names_of(start, _broker_files(start))
    elif role:
        server.started_by[server.file_name(role)] = container
        _read_name_server(server, role)


def _container(start: Start) -> Container:
    """Return the container of one replica, with all its variables and the machine that it shares with others."""
    workload = start.workload
    container = start.container.in_replica(workload.host_name(start.ordinal), Container)
    is_together = workload.resource is None and workload.nodes.hosts and workload.nodes.hosts.value is Spread.TOGETHER
    return replace(
        container,
        environment={name: value.text for name, value in start.container.variables.items()},
        machine=workload.pins.get("hosts") or (f"the machine that runs {workload.scope}" if is_together else ""),
    )


def _role(start: Start, container: Container) -> str:
    called = [role for role, program in PROGRAMS.items() if start.calls(program)]
    if called and not start.value(CHART_ROLE):
        return called[0]
    named = start.value(CHART_ROLE) or f"{container.image} {container.name}"
    if re.search("name-?s(er|r)v", named):
        return NAMESRV
    if CONTROLLER in named:
        return CONTROLLER
    return BROKER if named == BROKER or (container.hides_broker and not start.value(CHART_ROLE)) else ""


def _option(start: Start, role: str, *names: str) -> Placed | None:
    return option_of([word for call in start.calls(PROGRAMS[role]) for word in call], *names)


def _read_name_server(server: Server, role: str) -> None:
    start = server.start
    key = "enableControllerInNamesrv"
    path = _option(start, role, "c", "configFile")
    if path is None or (role == NAMESRV and start.value(CHART_ROLE) and start.value(key) != "true"):
        return
    lines = server.required_file(path.text) if role == CONTROLLER else start.file(path.text) or []
    server.add_file(f"{role}.conf", lines)
    if role == NAMESRV and property_of(lines, key) == "true":
        server.roles = (NAMESRV, CONTROLLER)


def _read_brokers(server: Server) -> None:
    first = server.start
    count = min(server.count.value if server.count else 1, REPLICAS_MAX)
    starts = [first, *(Start(first.workload, first.container, ordinal) for ordinal in range(1, count))]
    doubts: list[str] = []
    files = [_file(server, start, doubts) for start in starts]
    has_script = bool(first.doubts(IMAGES.program)) or not first.calls(PROGRAMS[BROKER])
    if (has_script or not server.has_vendors_image) and files[1:] and text_of(files[0]) == text_of(files[1]):
        files = [*_members(server, files[0], count)]
        has_script = False
    encodings = {file.name: file.encoding for file in server.user_files}
    for ordinal, (start, lines) in enumerate(zip(starts, files, strict=True)):
        server.add_file(f"broker-{ordinal}.conf", lines)
        file = server.files[-1] = replace(server.files[-1], encoding=_encoding(lines, encodings))
        server.started_by[file.name] = replace(
            _container(start), doubts=tuple(dict.fromkeys(doubts)), may_edit_file=has_script
        )
    lines = files[0]
    container = _container(first)
    server.is_follower = property_of(lines, "brokerRole") == "SLAVE"
    server.peers = len(property_of(lines, "dLegerPeers").split(";"))
    homes = [f"{home}/store" for home in container.homes]
    root = property_of(lines, "storePathRootDir") or next(filter(container.source_of, homes), homes[-1])
    if property_of(lines, ELECTS) == "true":
        server.stores = [property_of(lines, "storePathDLedgerCommitLog") or root]
    else:
        server.stores = [property_of(lines, "storePathCommitLog") or f"{root}/commitlog"]


def _encoding(lines: Sequence[Placed], encodings: Mapping[str, str]) -> str:
    """Return the encoding of the user's file with which these lines begin, unless they stand inside of another."""
    begins_file = lines[0].place.line == 1 and not lines[0].place.name.endswith((".yml", ".yaml"))
    return encodings.get(lines[0].place.name, "utf-8") if begins_file else "utf-8"


def _members(server: Server, lines: list[Placed], count: int) -> Iterator[list[Placed]]:
    """Yield the files of replicas whose ids a script fills in. Only in a group that elects do these not matter."""
    members = dledger_members({"dLegerPeers": property_of(lines, "dLegerPeers")})
    if property_of(lines, ELECTS) == "true" and len(members) == count:
        yield from ([*lines, Placed(f"dLegerSelfId={member}", server.place)] for member in members)
    elif property_of(lines, CONTROLLED) == "true":
        yield from [lines] * count
    else:
        raise FormatError(str(server.place), f"a script gives these {count} brokers their names and roles; {ASK}")


def _file(server: Server, start: Start, doubts: list[str]) -> list[Placed]:
    """Return the lines with which one replica starts. What it is given and does not read is added to ``doubts``."""
    lines = _given_file(server, start, doubts)
    container = _container(start)
    name = start.workload.host_name(start.ordinal)
    if start.value(CHART_ROLE) and (start.script_words or not container.has_apache_image):
        own = {key: value for key, value in start.variables.items() if key.startswith(CHART_PREFIX)}
        lines = [*lines, Placed(f"brokerName=broker-g{start.ordinal}", server.place)]
        lines += [value.behind(f"{key.removeprefix(CHART_PREFIX)}=") for key, value in own.items()]
    elif unused := _unused_variables(start, container, lines):
        if not container.has_apache_image or start.doubts(IMAGES.program):
            raise FormatError(str(server.place), f"a script takes this broker's name or role from {unused}; {ASK}")
        doubts.append(f"RocketMQ does not read {unused} from the environment")
    if not property_of(lines, "brokerName"):
        lines = [*lines, Placed(f"brokerName={name}", server.place)]
    variable = None if property_of(lines, "namesrvAddr") else start.variables.get("NAMESRV_ADDR")
    addresses = _option(start, BROKER, "n", "namesrvAddr") or variable
    return [*lines, addresses.behind("namesrvAddr=")] if addresses else lines


def _unused_variables(start: Start, container: Container, lines: Sequence[Placed]) -> str:
    """Return the variables for a name, id or role whose values the broker's file does not have, as a list."""
    values = {property_of(lines, key) for key in ("brokerName", "brokerId", "brokerRole", "dLegerSelfId")}
    unused = (name for name in container.identity_variables if start.value(name) not in values)
    return ", ".join(name for name in unused if name not in container.command)


def _broker_files(start: Start) -> list[str]:
    """Return the paths of the files in a container that have a broker's settings, without scripts."""
    paths = (path for path in start.paths("*") if re.search(r"\.(?:conf|properties)$|/[^./]+$", path))
    return [path for path in paths if any(property_of(start.file(path) or (), key) for key in BROKER_KEYS)]


def _names_of(start: Start, paths: Sequence[str]) -> list[str]:
    """Return the names of the user's files that a container has at these paths."""
    return [line.place.name for path in paths for line in (start.file(path) or ())[:1]]


def _given_file(server: Server, start: Start, doubts: list[str]) -> list[Placed]:
    if path := _option(start, BROKER, "c", "configFile"):
        return server.required_file(path.text, start)
    mounted = _broker_files(start)
    if not start.calls(PROGRAMS[BROKER]):
        mounted += [mount.target for mount in start.missing_mounts if mount.target.endswith((".conf", ".properties"))]
        if len(mounted) != 1:
            raise FormatError(str(server.place), f"the lab cannot tell with which file this image starts; {ASK}")
        return server.required_file(mounted[0], start)
    for unread in mounted:
        if WITH_PROXY in start.container.command and unread.endswith("/conf/broker.conf"):
            return server.required_file(unread, start)
        doubts.append(f"mqbroker starts without -c, so RocketMQ reads no file at {unread}")
        server.ignored_files += _names_of(start, [unread])
    return []


IMAGES: Final[Images] = Images(
    mark=rf"image\W[^\n]{{0,200}}rocketmq|mq(broker|namesrv|controller)|{CHART_ROLE}",
    names=r"(.*[-_])?rocketmq([-_](broker|namesrv|nameserver|controller|\d).*)?",
    program="|".join(PROGRAMS.values()),
    variables=CHART_ROLE,
    read=_read,
    probes={Ready.PORT: r"^tcp 10911$"},
    runs_in_scripts=True,
)
