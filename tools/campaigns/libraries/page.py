"""Renders the results of the client libraries for the page of the measurements."""

import tomllib
from collections.abc import Iterator, Sequence
from typing import Final

from checkers.text.tables import render_markdown
from lab.batch.origin import render_origins
from tools.campaigns.libraries.catalogue import Defaults, Library, Setting
from tools.campaigns.libraries.results import Result

INTRODUCTION: Final = """\
`make libraries` runs small [example programs](../../examples/libraries) that send and handle orders, once with their
library's defaults and once with its safe options. The leader is cut off from the other nodes once, and killed once. No
consumer is killed. *Lost* orders were reported as sent, and are gone. *Skipped* orders are in the topic, and were never
handled, because a new consumer group started after the producer."""
HEAD: Final = ("library", "broker", "by default", "result", "safe options", "result")
BROKERS: Final = {"kafka": "Kafka", "rabbitmq": "RabbitMQ", "valkey": "Valkey", "nats": "NATS", "rocketmq": "RocketMQ"}
SENDS: Final = {
    "unconfirmed": "waits for no confirmation",
    "leader": "waits only for the leader",
    "replicas": "waits for all replicas in sync",
    "status-ignored": "reports no error for a status other than `SEND_OK`",
}
NOT_RUN: Final = "not run"


def render_section(libraries: Sequence[Library], results: Sequence[Result]) -> str:
    """Return Markdown with a row for each library, also for one without a result."""
    table = render_markdown(HEAD, [_row(library, results) for library in libraries])
    origins = render_origins(result.origin for result in results if result.counts is not None)
    remarks = "\n".join(f"* **{library.name}:** {library.remark}" for library in libraries if library.remark)
    return "\n\n".join([INTRODUCTION, table, origins, remarks])


def _row(library: Library, results: Sequence[Result]) -> tuple[str, ...]:
    by_setting = {result.setting: result for result in results if result.library == library.name}
    cluster = tomllib.loads(library.plan_file.read_text(encoding="utf-8"))["cluster"]
    version = library.version.rpartition("-")[2][:7]  # of a Go module between two releases, the commit
    version = f"in {library.version_of} {version}" if library.version_of else version
    return (
        f"[{library.name}](../../examples/{library.folder}) {version}",
        f"{BROKERS[cluster['system']]} {cluster['version']}",
        _defaults_text(library.defaults),
        result_text(library, by_setting.get(Setting.DEFAULTS)),
        library.safe_options,
        result_text(library, by_setting.get(Setting.SAFE)),
    )


def result_text(library: Library, result: Result | None) -> str:
    """Return what became of a run's orders. The text has no number that was not measured."""
    if result is None or (counts := result.counts) is None:
        return NOT_RUN
    harms = [*_harm(counts.lost, "lost"), *(_harm(counts.skipped, "skipped") if library.is_readable else ())]
    return f"**{' and '.join(harms)}** of {counts.acknowledged:,}" if harms else f"all {counts.acknowledged:,} handled"


def _harm(count: int | None, word: str) -> Iterator[str]:
    if count != 0:
        yield f"an unknown number {word}" if count is None else f"{count:,} {word}"


def _defaults_text(defaults: Defaults) -> str:
    clauses = [SENDS[defaults.sends]] if defaults.sends else []
    if defaults.starts:
        clauses.append(f"a new group starts at the {defaults.starts} message")
    if defaults.acknowledges:
        clauses.append("acknowledges before the handling")
    return "; ".join(clauses)
