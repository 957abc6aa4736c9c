"""Generates the manual's tables of `lab monitor`: the keys of its settings file, its rules, and its metrics."""

import typing
from collections.abc import Iterator

import msgspec
from msgspec import Meta, Struct

from lab.monitor.cluster_monitor import ClusterMonitor
from lab.monitor.exporter_metrics import BUCKETS, GAUGES, RATE_SPANS_S, RATES, SIZES
from lab.monitor.metrics import RUNTIME, families
from lab.monitor.polling import Snapshot
from lab.monitor.read_only_client import ReadOnlyClient
from lab.monitor.settings import Limits, Settings, Webhook
from lab.plan.duration import Duration
from lab.plan.planfile import value_text
from tools.reference.table import Table, code, codes


def tables() -> Iterator[Table]:
    """Yield a table for each table of the settings file, then those of the metrics."""
    yield Table("At the top of the settings file", ("key", "default", "meaning"), list(_key_rows(Settings)))
    yield Table("Rules: `[limits]`", ("rule", "default", "alerts when"), list(_key_rows(Limits)))
    yield Table("`[webhook]`", ("key", "default", "meaning"), list(_key_rows(Webhook)))
    yield Table("Metrics", ("metric", "labels", "meaning"), list(_metric_rows()))
    runtime = {
        **GAUGES,
        **{f"{name}{span}": figure for name, figure in RATES.items() for span in RATE_SPANS_S},
        **{f"pmdt_{bucket}": "putMessageDistributeTime" for bucket in BUCKETS.values()},
        **{name: figure for name, (figure, _) in SIZES.items()},
    }
    rows = [(code(f"rocketmq_brokeruntime_{name}"), code(figure)) for name, figure in runtime.items()]
    yield Table("Runtime metrics of brokers", (f"metric, with the labels {codes(RUNTIME)}", "broker's figure"), rows)


def _key_rows(kind: type[Struct]) -> Iterator[tuple[str, str, str]]:
    for field in msgspec.structs.fields(kind):
        if isinstance(field.default, Struct):
            continue
        annotations = typing.get_args(field.type)[1:]
        (meaning,) = (meta.description for meta in annotations if isinstance(meta, Meta) and meta.description)
        yield code(field.name), _default(field.default), meaning


def _default(value: object) -> str:
    if value in ("", ()) or value is msgspec.NODEFAULT:
        return ""
    if isinstance(value, Duration):
        return code(str(value))
    return code(value_text(list(value) if isinstance(value, tuple) else value))


def _metric_rows() -> Iterator[tuple[str, str, str]]:
    """Yield the metrics that a monitor exports for a cluster without nodes: all but the runtime metrics."""
    monitor = ClusterMonitor((), Settings(), ReadOnlyClient(1.0), snapshot=Snapshot(0.0, 0.0, (), ()))
    for family in families(monitor):
        name = f"{family.name}_total" if family.type == "counter" else family.name
        yield code(name), codes(family._labelnames), family.documentation
