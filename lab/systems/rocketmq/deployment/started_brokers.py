"""Says which broker each configuration file makes: one for each container that starts with it, and one for a file of
which no container is known."""

import posixpath
import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from lab.errors import PlanError
from lab.settings.formats.containers import Mount
from lab.settings.formats.embedded_files import CONFIG_MAP
from lab.systems.rocketmq.deployment.broker_file import BYTE_ORDER_MARK, BrokerFile, read_broker_file
from lab.systems.rocketmq.deployment.brokers import CONTROLLED, ELECTS, STORE_KEYS, broker_fields, is_on
from lab.systems.rocketmq.deployment.cluster import Broker, Remark, Unread, release_numbers
from lab.systems.rocketmq.deployment.containers import Container
from lab.systems.rocketmq.deployment.unread_files import has_template_marks, is_script, script, template
from nodes.config.properties import parse_properties

IDENTITY_KEYS: Final = ("brokerId", "brokerIP1", "brokerName", "brokerRole", "dLegerSelfId")
"""Settings that scripts fill in for each process."""
OWN_KEYS: Final = frozenset(IDENTITY_KEYS) - {"brokerRole"}
"""Settings that show that a file is meant for one broker."""
WITH_PROXY: Final = "--enable-proxy"
SHARED_NAME: Final = re.compile(r"(?<![a-z])(?:common|shared|base|defaults?)(?![a-z])", re.IGNORECASE)
ASK_THE_CLUSTER: Final = "ask the running cluster (lab audit -n ADDR), or audit the files that its brokers start with"


@dataclass(frozen=True, slots=True)
class BrokerText:
    """The text of a broker's configuration file. ``name`` is the file in reports.

    ``path`` is where the file is, or `ConfigMap/MAP/KEY` in Kubernetes. ``default_name`` names the broker if neither
    the file nor a container does.
    """

    name: str
    text: str
    path: str
    default_name: str
    encoding: str = "utf-8"
    line: int = 1
    """The line in which the text begins."""
    in_one_line: bool = False
    """Whether the whole text stands in that line."""

    @property
    def where(self) -> str:
        """The place of the text in reports."""
        return self.name if self.path == self.name else f"{self.name}:{self.line}"

    @property
    def keys(self) -> set[str]:
        """The keys that the text sets."""
        return {setting.key for setting in parse_properties(self.text)}


@dataclass(slots=True)
class Started:
    """Brokers, remarks about lines that RocketMQ reads in another way than they seem to mean, remarks about brokers of
    which the settings are unknown, and the files and containers that make no broker since too little is known."""

    brokers: list[Broker]
    doubts: list[Remark]
    silent: list[Remark]
    unread: list[Unread]


def started_brokers(texts: Sequence[BrokerText], containers: Sequence[Container], release: tuple[int, ...]) -> Started:
    """Return the brokers that these files and containers make. Raises PlanError for a file with which RocketMQ does not
    start."""
    started = Started([], [], [], [])
    starters: dict[BrokerText, list[Container]] = {}
    ignored: set[BrokerText] = set()
    mounted = {id(one): _mounted_texts(one, texts) for one in containers if one.runs_broker or one.hides_broker}
    sharers = Counter(text for mounted_texts in mounted.values() for text in mounted_texts)
    for container in containers:
        if id(container) not in mounted:
            continue
        own_texts = [text for text in mounted[id(container)] if sharers[text] == 1 and text.keys & OWN_KEYS]
        if reason := _reason_not_to_read(container, has_own_file=bool(own_texts)):
            started.unread.append(Unread(where=container.where, what=reason, advice=ASK_THE_CLUSTER))
            ignored |= {*mounted[id(container)]}
            continue
        if not container.runs_broker:
            continue
        if variables := _unused_identity_variables(container):
            started.doubts.append(Remark(container.where, f"RocketMQ does not read {variables} from the environment"))
        path = container.configuration or (_file_of_proxy(container) if WITH_PROXY in container.command else "")
        text = _text_at(container.source_of_configuration() or path, texts) if path else None
        if text is not None:
            starters.setdefault(text, []).append(container)
        elif path:
            remark = Remark(container.where, f"the file with which this broker starts is not here: {path}")
            started.silent += [remark] if remark not in started.silent else []
        else:
            started.brokers.append(_broker(BrokerFile(), container.where, container.name, (container,), release))
            for target, unread in _texts_by_mount(container, texts):
                ignored |= unread
                problem = f"mqbroker starts without -c, so RocketMQ reads no file at {target}"
                started.doubts.append(Remark(container.where, problem))
    is_alone = len(texts) == 1 and not mounted
    for text in texts:
        if text in starters or text not in ignored:
            _add_brokers_of_text(started, text, starters.get(text, []), release, is_alone=is_alone)
    return started


def _add_brokers_of_text(
    started: Started, text: BrokerText, processes: Sequence[Container], release: tuple[int, ...], *, is_alone: bool
) -> None:
    """Add to ``started`` a broker for each of the ``processes`` that start with a text, one if there is none, or the
    reason why the text makes no broker. ``is_alone`` says that the audit has no other text and no container."""
    doubts: list[Remark] = []
    file = _file(text, release or release_numbers(processes[0].release if processes else ""), doubts)
    is_edited = len(processes) > 1 and processes[0].edits_files
    if unread_text := _unread_text(text, file, is_started=bool(processes) and not is_edited, is_alone=is_alone):
        started.unread.append(unread_text)
        return
    if is_edited:
        problem = (
            f"{len(processes)} processes start with one file, {text.default_name}, and a "
            "script may change it before: their names and ids are unknown"
        )
        started.silent.append(Remark(processes[0].where, problem))
    for container in processes:
        started.brokers.append(_broker(file, text.name, container.name, (container, *processes), release))
    if not processes:
        started.brokers.append(_broker(file, text.name, text.default_name, (), release))
    started.doubts += [*doubts, *broker_fields(file.settings, text.name, release)[1]]


def _texts_by_mount(container: Container, texts: Sequence[BrokerText]) -> list[tuple[str, set[BrokerText]]]:
    """Return the target of each mount of a container that has audited files, with these files."""
    mounts = [(mount.target, {text for text in texts if _is_in(text, mount)}) for mount in container.mounts]
    return [(target, mounted_texts) for target, mounted_texts in mounts if mounted_texts]


def _unused_identity_variables(container: Container) -> str:
    """Return the variables for a broker's name, id or role that its command does not use, as a list."""
    return ", ".join(name for name in container.identity_variables if name not in container.command)


def _reason_not_to_read(container: Container, *, has_own_file: bool) -> str:
    """Return why it is unknown which broker a container starts; empty if it is known.

    ``has_own_file`` says that it mounts a file that is meant for one broker, and that no other broker mounts.
    """
    if container.resource:
        return f"{container.resource} is not read"
    may_use_environment = (
        container.hides_broker
        or container.edits_files
        or (not container.has_apache_image and _unused_identity_variables(container))
    )
    if container.identity_variables and may_use_environment:
        variables = ", ".join(container.identity_variables)
        return f"a broker whose name or role comes from the environment ({variables}) is not read"
    if container.hides_broker and not has_own_file:
        return "a broker that its image starts without a file of its own is not read"
    return ""


def _unread_text(text: BrokerText, file: BrokerFile, *, is_started: bool, is_alone: bool) -> Unread | None:
    """Return why a text makes no broker, or None if it makes one.

    ``is_started`` says that a container starts with it as it is, ``is_alone`` that the audit has no other text and no
    container.
    """
    if has_template_marks(text.text):
        return template(text.where)
    if is_script(text.path, text.text):
        return script(text.where)
    has_fixed_role = not is_on(file.settings, ELECTS) and not is_on(file.settings, CONTROLLED)
    if "brokerName" in file.placeholders or ("brokerRole" in file.placeholders and has_fixed_role):
        what = "a file in which a placeholder stands for the broker's name or role is not read"
        return Unread(where=text.where, what=what, advice=f"fill it in for each broker first, or {ASK_THE_CLUSTER}")
    keys = text.keys
    if SHARED_NAME.search(posixpath.basename(text.path)):
        is_fragment = not {"brokerName", "brokerId"} <= keys and not (is_alone and "brokerName" in keys)
    else:
        is_fragment = not keys & OWN_KEYS and not (is_alone and text.path == text.name)
    if is_fragment and not is_started:
        what = "a fragment that brokers may share is not read: it does not say which broker it is for"
        return Unread(where=text.where, what=what, advice="audit the whole file of each broker, without the fragment")
    return None


def _file(text: BrokerText, release: tuple[int, ...], doubts: list[Remark]) -> BrokerFile:
    """Read a file as this release does, and add remarks about it to ``doubts``."""
    source = text.text
    if text.encoding == "utf-16":  # every letter has a zero byte beside it, so no key is recognized
        source = ""
        doubts.append(Remark(text.name, "RocketMQ ignores this whole file, since it is saved as UTF-16"))
    elif text.encoding == "utf-8-sig":
        source = BYTE_ORDER_MARK + source
    try:
        file = read_broker_file(source, release)
    except ValueError as error:
        raise PlanError(f"{text.name}: {error}") from None

    def line_of(number: int) -> int:
        return text.line + (0 if text.in_one_line else number - 1)

    doubts += [Remark(f"{text.name}:{line_of(line)}", remark) for line, remark in file.remarks]
    file.lines = {key: line_of(line) for key, line in file.lines.items()}
    file.ignored = {key: line_of(line) for key, line in file.ignored.items()}
    return file


def _broker(
    file: BrokerFile, name: str, default_name: str, containers: Sequence[Container], release: tuple[int, ...]
) -> Broker:
    """Return the broker of a file. ``containers`` are its own, if it has one, and all others with the same file."""
    fields, _ = broker_fields(file.settings, default_name, release)
    placeholders = file.placeholders
    if not containers:
        return Broker(**fields, file=name, lines=file.lines, ignored=file.ignored, placeholders=placeholders)
    own = containers[0]
    if len(containers) > 2 and own.edits_files:
        placeholders = tuple(dict.fromkeys((*placeholders, *IDENTITY_KEYS)))
    fields["host"] = own.machine or fields["host"]
    return Broker(
        **fields,
        file=name,
        lines=file.lines,
        ignored=file.ignored,
        placeholders=placeholders,
        version=f"V{own.release.replace('.', '_')}" if own.release else "",
        container=own.where,
        folders=_folders(file, own),
        own_network=own.own_network,
    )


def _folders(file: BrokerFile, container: Container) -> dict[str, str]:
    """Return where a broker's folders outlive its container. Empty for a folder that is lost with it."""
    homes = [f"{home}/store" for home in container.homes]
    roots = [file.settings["storePathRootDir"]] if file.settings.get("storePathRootDir") else homes
    if is_on(file.settings, ELECTS):  # a member adds its id to the root, or to this path
        logs = [file.settings.get("storePathDLedgerCommitLog") or root for root in roots]
    else:
        logs = [file.settings.get("storePathCommitLog") or f"{root}/commitlog" for root in roots]
    paths = dict(zip(STORE_KEYS, (roots, logs), strict=True))
    return {key: next(filter(None, map(container.source_of, paths[key])), "") for key in STORE_KEYS}


def _mounted_texts(container: Container, texts: Sequence[BrokerText]) -> set[BrokerText]:
    """Return the audited files that a container mounts, alone or with their folder or ConfigMap."""
    sources = [mount.source.rstrip("/") for mount in container.mounts if mount.source]
    in_folders = {text for text in texts for source in sources if text.path.startswith(f"{source}/")}
    return in_folders | {text for source in sources if (text := _text_at(source, texts))}


def _text_at(source: str, texts: Sequence[BrokerText]) -> BrokerText | None:
    """Return the file at the source of a mount, or None if it is not among the audited ones."""
    if source.startswith(f"{CONFIG_MAP}/"):
        return next((text for text in texts if text.path == source), None)
    parts = _parts(source)
    common = {text: _common_end(parts, _parts(text.path)) for text in texts if not text.path.startswith(CONFIG_MAP)}
    most = max(common.values(), default=0)
    best = [text for text, count in common.items() if count == most]
    return best[0] if most and len(best) == 1 else None


def _parts(path: str) -> list[str]:
    return [part for part in re.split(r"[\\/]+", path) if part not in ("", ".", "..")]


def _common_end(parts: Sequence[str], others: Sequence[str]) -> int:
    pairs = zip(reversed(parts), reversed(others), strict=False)
    return next((count for count, (part, other) in enumerate(pairs) if part != other), min(len(parts), len(others)))


def _file_of_proxy(container: Container) -> str:
    """Return the path of the file that a broker with a proxy in its process reads if it is given none."""
    return next((mount.target for mount in container.mounts if mount.target.endswith("/conf/broker.conf")), "")


def _is_in(text: BrokerText, mount: Mount) -> bool:
    """Return whether a container mounts a broker's file, or the folder or ConfigMap that has it."""
    source = mount.source.rstrip("/")
    return bool(source) and (text.path.startswith(f"{source}/") or _common_end(_parts(source), _parts(text.path)) > 0)
