"""Works out the configuration file of each RocketMQ broker in a container, and finds its name servers and controllers.

The containers come from Kubernetes manifests, compose files or scripts.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import dropwhile, takewhile
from typing import Final

from lab.advice.brokers.rocketmq.deployment.brokers import BROKER_KEYS, CONTROLLED, ELECTS, dledger_members
from lab.advice.brokers.rocketmq.deployment.containers import Container
from lab.advice.brokers.rocketmq.manifests.filled_values import filled_keys, unknown_value
from lab.advice.config_parsing.container_servers import Images, Server, option_of, property_of
from lab.advice.config_parsing.unknown_programs import calls_wrapper, unknown_call
from lab.advice.formats.container_start import Start
from lab.plan.settings.deployment import BROKER, Ready, Spread
from lab.plan.settings.formats.entries import FormatError
from lab.plan.settings.formats.placed_texts import Placed, text_of
from lab.plan.settings.formats.text_files import Mark
from lab.plan.settings.formats.yaml_documents import REPLICAS_MAX
from lab.plan.settings.formats.yaml_tables import LimitError

WITH_PROXY: Final = "--enable-proxy"
MAJORS: Final = (4, 5)
NAMESRV: Final = "namesrv"
CONTROLLER: Final = "controller"
PROGRAMS: Final = {
    BROKER: r"mqbroker|.*\.BrokerStartup",
    NAMESRV: r"mqnamesrv|.*\.NamesrvStartup",
    CONTROLLER: r"mqcontroller|.*\.ControllerStartup",
}
OTHER_PROGRAMS: Final = re.compile(r"namesrv|nameserv|proxy|controller|console|dashboard|exporter|mqadmin|kafka")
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
    called = called or [role for role in PROGRAMS if _wrapped_call(start, role)]
    if called and not start.value(CHART_ROLE):
        return called[0]
    named = start.value(CHART_ROLE) or f"{container.image} {container.name}"
    if not start.value(CHART_ROLE) and _is_given_broker_file(start):
        return BROKER
    if re.search("name-?s(er|r)v", named):
        return NAMESRV
    if CONTROLLER in named:
        return CONTROLLER
    return BROKER if named == BROKER or (_hides_broker(start, container) and not start.value(CHART_ROLE)) else ""


def _wrapped_call(start: Start, role: str) -> list[Placed]:
    """Return the call of an unknown program that is named after that of a role, or else the rest of it from that of the
    role on, as in `wait-for-it.sh HOST:PORT -- sh mqbroker -c FILE`."""
    words = unknown_call(start)
    if calls_wrapper(start, PROGRAMS[role]):
        return words
    rest = [*dropwhile(lambda word: not re.fullmatch(rf"(.*/)?({PROGRAMS[role]})", word.text), words)]
    return rest if option_of(rest, "c", "configFile") else []  # without a file, the word may be a host's name


def _is_given_broker_file(start: Start) -> bool:
    return not {word.text for word in unknown_call(start)}.isdisjoint(_broker_files(start))


def _hides_broker(start: Start, container: Container) -> bool:
    """Return whether an unknown program starts a broker. Options and addresses may name other nodes."""
    words = (word.text for word in unknown_call(start) if ":" not in word.text)
    before_options = takewhile(lambda word: not word.startswith("-"), words)
    if OTHER_PROGRAMS.search(f"{container.image} {' '.join(before_options) or container.command}".lower()):
        return False
    return container.is_named_as_broker or (bool(_broker_files(start)) and not OTHER_PROGRAMS.search(container.name))


def _option(start: Start, role: str, *names: str) -> Placed | None:
    calls = start.calls(PROGRAMS[role]) or [_wrapped_call(start, role)]
    return option_of([word for call in calls for word in call], *names)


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
    is_file_final = not has_script and not first.unfollowed_edits
    if (has_script or not server.has_vendors_image) and files[1:] and text_of(files[0]) == text_of(files[1]):
        files = [*_members(server, files[0], count)]
        has_script = is_file_final = False
    marks = {file.name: file.mark for file in server.user_files}
    for ordinal, (start, lines) in enumerate(zip(starts, files, strict=True)):
        server.add_file(f"broker-{ordinal}.conf", lines)
        file = server.files[-1] = replace(server.files[-1], mark=_mark(lines, marks))
        filled = filled_keys(start, lines, has_unread_script=not start.calls(PROGRAMS[BROKER]))
        server.unjudged_items += [unknown_value(key, server.place) for key in filled if ordinal == 0]
        server.started_by[file.name] = replace(
            _container(start),
            doubts=tuple(dict.fromkeys(doubts)),
            may_edit_file=has_script,
            is_file_final=is_file_final,
            filled_keys=filled,
            names_cluster_ip=start.workload.has_cluster_ip(re.split("[.:]", property_of(lines, "namesrvAddr"))[0]),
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


def _mark(lines: Sequence[Placed], marks: Mapping[str, Mark]) -> Mark:
    """Return the byte-order mark of the user's file with which these lines begin, unless they are inside another."""
    begins_file = lines[0].place.line == 1 and not lines[0].place.name.endswith((".yml", ".yaml"))
    return marks.get(lines[0].place.name, Mark.NONE) if begins_file else Mark.NONE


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
    addresses = _option(start, BROKER, "n", "namesrvAddr") or _addresses_for_script(start) or variable
    return [*lines, addresses.behind("namesrvAddr=")] if addresses else lines


def _addresses_for_script(start: Start) -> Placed | None:
    """Return the name servers that an unknown program gets with mqbroker's option, which it probably passes on."""
    value = None if start.calls(PROGRAMS[BROKER]) else option_of(unknown_call(start), "n", "namesrvAddr")
    return value if value and ":" in value.text else None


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
        mounted = [word.text for word in unknown_call(start) if word.text in mounted] or mounted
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
    mark=rf"image\W[^\n]{{0,200}}rocketmq|mq(broker|namesrv|controller)|{CHART_ROLE}|broker[\w-]{{0,40}}\.conf",
    names=r"(.*[-_])?rocketmq([-_](broker|namesrv|nameserver|controller|\d).*)?",
    program="|".join(PROGRAMS.values()),
    variables=CHART_ROLE,
    read=_read,
    probes={Ready.PORT: r"^tcp 10911$"},
    runs_in_scripts=True,
    has_settings=lambda start: bool(_broker_files(start)),
    settings_mark="|".join(sorted(BROKER_KEYS)),
)
