"""Works out the settings with which a RocketMQ broker starts, from its file, its container and the lab's options."""

import posixpath
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from lab.advice.brokers.rocketmq.deployment.broker_file import BYTE_ORDER_MARK, BrokerFile, read_broker_file, shown_key
from lab.advice.brokers.rocketmq.deployment.brokers import ELECTS, STORE_KEYS, broker_fields, is_on
from lab.advice.brokers.rocketmq.deployment.cluster import Broker, Remark
from lab.advice.brokers.rocketmq.deployment.containers import Container
from lab.advice.config_parsing.misread_lines import MisreadLine
from lab.errors import PlanError
from lab.plan.settings.formats.text_files import Mark, TextFile

DOUBTFUL_LINE: Final = "doubtful-line"
NO_DLEDGER_GROUP: Final = "no-dledger-group"
_UTF_16: Final = "RocketMQ ignores this whole file, since it is saved as UTF-16"


@dataclass(slots=True)
class Started:
    """A broker, and remarks about the lines that RocketMQ reads in another way than they seem to mean."""

    broker: Broker
    doubts: list[Remark] = field(default_factory=list)
    misread_lines: list[MisreadLine] = field(default_factory=list)  # those of them that matter, with their corrections


def started_broker(file: TextFile, container: Container | None, release: tuple[int, ...], *, is_final: bool) -> Started:
    """Return the broker that starts with a file, as this release reads it; an empty release is unknown.

    The file may have been made of a manifest, and the broker then has the lines of that. Raises PlanError for a file
    with which RocketMQ does not start. If the file ``is_final``, nothing replaces its placeholders.
    """
    read = settings_in(file, release, container.filled_keys if container else (), is_final=is_final)
    name = file.place().name
    default_name = container.name if container else posixpath.join(name, file.path.name) if file.origin else name
    fields, doubts = broker_fields(read.settings, default_name, release)
    doubts = [doubt._replace(where=name) for doubt in doubts]
    remarks = (
        Remark(file.where(line), remark, line in read.harmless, read.changes.get(line, ""))
        for line, remark in read.remarks
    )
    doubts[:0] = [*_repetitions(file, read), *remarks]
    doubts += [Remark(name, _UTF_16)] if file.mark is Mark.UTF_16 else []
    places = {key: file.place(line) for key, line in (*read.lines.items(), *read.ignored.items())}
    fields |= {
        "file": name,
        "lines": {key: places[key].line for key in read.lines},
        "ignored": {key: places[key].line for key in read.ignored},
        "other_files": {key: place.name for key, place in places.items() if place.name != name},
        "placeholders": read.placeholders,
        "version": f"V{'_'.join(map(str, release))}" if release else "",
    }
    if container is not None:
        fields |= {
            "host": container.machine or fields["host"],
            "container": str(container.place),
            "folders": _folders(read.settings, container),
            "own_network": container.own_network,
            "is_published": _is_published(read.settings, container),
        }
        if not all(fields["folders"].values()):
            volumes = container.volumes_beside(" or ".join(f"{home}/store" for home in container.homes))
            fields["default_store"] = volumes.store
            fields["other_volumes"] = {mount.value: str(mount.place) for mount in volumes.mounts}
        doubts += [Remark(str(container.place), doubt) for doubt in container.doubts]
    return Started(Broker(**fields), doubts, _misread_lines(file, read))


def _misread_lines(file: TextFile, read: BrokerFile) -> list[MisreadLine]:
    """Return the lines of a file that RocketMQ misreads with an effect, in their order. A placeholder that something
    may still replace is none."""
    lines = file.lines
    skipped = read.harmless | {read.lines[key] for key in read.placeholders}
    problems = {
        line: (f"RocketMQ takes the comment behind {correction.key} for a part of the value", DOUBTFUL_LINE)
        for line, correction in read.corrections.items()
    }
    for remarks, rule in ((read.remarks, DOUBTFUL_LINE), (read.group_remarks, NO_DLEDGER_GROUP)):
        problems |= {line: (problem, rule) for line, problem in remarks if line not in skipped}
    corrections = {line: correction._replace(text=lines[line - 1]) for line, correction in read.corrections.items()}
    return [MisreadLine(file.place(line), *problems[line], corrections.get(line)) for line in sorted(problems)]


def settings_in(
    file: TextFile, release: tuple[int, ...], filled_keys: tuple[str, ...] = (), *, is_final: bool = False
) -> BrokerFile:
    """Return what this release of RocketMQ takes from a file in its encoding. Raises PlanError."""
    text = {Mark.UTF_16: "", Mark.UTF_8: BYTE_ORDER_MARK + file.text}.get(file.mark, file.text)
    try:
        return read_broker_file(text, release, filled_keys, is_final=is_final)
    except ValueError as error:
        raise PlanError(f"{file.where()}: {error}") from None


def _repetitions(file: TextFile, read: BrokerFile) -> Iterator[Remark]:
    """Yield the keys that one text sets twice. An option or a script that adds a line means to overrule."""
    for earlier, later in read.repeated:
        first = file.place(earlier.line)
        second = file.place(later.line)
        if first.name == second.name and second.line - first.line == later.line - earlier.line:
            yield Remark(str(second), f"{shown_key(later)} is set again; line {first.line} is overruled")


def _is_published(settings: Mapping[str, str], container: Container) -> bool:
    announced = settings.get("brokerIP1", "")
    is_of_host = bool(announced) and announced not in (container.name, *container.names)
    return is_of_host and container.own_network and bool(container.published)


def _folders(settings: Mapping[str, str], container: Container) -> dict[str, str]:
    """Return where a broker's folders outlive its container. Empty for a folder that is lost with it."""
    homes = [f"{home}/store" for home in container.homes]
    roots = [settings["storePathRootDir"]] if settings.get("storePathRootDir") else homes
    if is_on(settings, ELECTS):  # a member adds its id to the root, or to this path
        logs = [settings.get("storePathDLedgerCommitLog") or root for root in roots]
    else:
        logs = [settings.get("storePathCommitLog") or f"{root}/commitlog" for root in roots]
    paths = dict(zip(STORE_KEYS, (roots, logs), strict=True))
    return {key: next(filter(None, map(container.durable_source_of, paths[key])), "") for key in STORE_KEYS}
