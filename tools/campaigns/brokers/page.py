"""Renders the broker comparison of `make brokers` as Markdown: each cluster's results, and its clients' downtime."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from checkers.text.tables import render_markdown
from lab.advice.events.catalogue import CATALOGUE
from lab.advice.events.event import Event
from lab.batch.origin import Origin, render_origins
from tools.campaigns.brokers.clusters import CLUSTERS
from tools.campaigns.brokers.column import Cell, Column
from tools.campaigns.brokers.stalls import EVENTS, Stall, Stalls
from tools.campaigns.forecast_fit import Fit

METHOD: Final = """\
`make brokers` [assesses](../assess.md) each broker with its vendor's defaults, as its vendor recommends, and with the
lab's advice. Each [event](events.md) ran once under a light load, and some ran again with the step of the advice
that concerns them. Producers always wait for an acknowledgement. Vendors choose defaults for speed, so a loss need not
be a defect."""
STALLS: Final = """\
`make brokers ARGS=--stalls` measures the longest stalls of the same clusters, one run at a time. RocketMQ's producers
ask for routes every 30 s, and its pairs ran without [the shorter connect timeout](../rocketmq.md#producers). A run
that lost messages may have a short stall only because a leader went on acknowledging alone."""
NOT_ANNOUNCED: Final = "We know of no passage in the manual that announces this loss."

Cells = Mapping[str, Cell]


def render_comparison(columns: Mapping[str, Column]) -> str:
    """Return the Markdown of the assessments. `columns` has the keys of `CLUSTERS`, and the text names those that it
    lacks."""
    return "\n\n".join(_blocks(columns))


def _blocks(columns: Mapping[str, Column]) -> Iterator[str]:
    yield METHOD
    shipped = [name for name, cluster in CLUSTERS.items() if cluster.is_shipped]
    rows = [row for name in shipped for row in _rows(name, columns)]
    yield render_markdown(("cluster", "events without a loss", "lost messages", "other results"), rows)
    yield render_origins(origin for column in columns.values() for origin in column.origins or [Origin()])
    if missing := [cluster.title for name, cluster in CLUSTERS.items() if name not in columns]:
        yield f"Not assessed: {'; '.join(missing)}."
    if unmeasured := _unmeasured_events(columns.values()):
        yield f"These events were not measured: {_quoted(unmeasured)}."
    if repeated := sorted({event for column in columns.values() for event in column.repeated}):
        yield f"The runs of {_quoted(repeated)} with the advice are older than those without it, and had other faults."
    yield from _forecasts(columns.values())
    for name in shipped:
        yield from _broker(name, columns)


def _rows(shipped: str, columns: Mapping[str, Column]) -> Iterator[tuple[str, ...]]:
    """Yield the rows of a shipped cluster, of its recommended one, and of its runs with the advice."""
    for name in _with_recommended(shipped):
        if name in columns:
            yield _row(f"**{CLUSTERS[name].title}** ({CLUSTERS[name].version})", columns[name].as_shipped)
        if name == shipped and name in columns and columns[name].with_advice:
            yield _row(f"with the advice: {_quoted(_advice(columns[name]))}", columns[name].with_advice)


def _row(title: str, cells: Cells) -> tuple[str, ...]:
    """Return a row that names each event that was not survived, so that an undecided run is never hidden."""
    failed = {event: cell for event, cell in cells.items() if not cell.kind.is_survived}
    losses = [f"`{event}` ({cell.lost:,})" for event, cell in failed.items() if cell.lost]
    others = [f"`{event}` {cell.result.lstrip('✗?– ')}" for event, cell in failed.items() if not cell.lost]
    return title, f"{len(cells) - len(failed)} of {len(cells)}", ", ".join(losses), "; ".join(others)


def _advice(column: Column) -> list[str]:
    """Return the advised changes with which some event ran."""
    tried = {cell.step for cell in column.with_advice.values()}
    changes = [change for step in column.steps if step.goal in tried for change in step.changes]
    return changes or [setting for setting, _ in column.advice]


def _unmeasured_events(columns: Iterable[Column]) -> list[str]:
    """Return the names of the catalogue's events that none of the columns has."""
    measured = {event for column in columns for event in column.as_shipped}
    return [event.name for event in CATALOGUE if isinstance(event, Event) and event.name not in measured]


def _forecasts(columns: Iterable[Column]) -> Iterator[str]:
    if fits := [cell.fit for column in columns for cell in column.as_shipped.values() if cell.fit]:
        yield (
            f"Of the {len(fits)} forecasts that [`lab audit`](../audit.md) made before these runs, "
            f"{fits.count(Fit.EXACT)} were exactly right and {fits.count(Fit.CONTRADICTED)} were contradicted. "
            "The audit was developed with these brokers, so this is no blind test."
        )


def _with_recommended(name: str) -> list[str]:
    return list(dict.fromkeys((name, CLUSTERS[name].recommended or name)))


def _broker(shipped: str, columns: Mapping[str, Column]) -> Iterator[str]:
    """Describe a shipped cluster with its recommended one, and say what the vendor's manual says about their losses."""
    names = _with_recommended(shipped)
    backgrounds = "\n".join(CLUSTERS[name].background for name in names)
    yield f"**[{CLUSTERS[shipped].title}](../{CLUSTERS[shipped].chapter}).**\n{backgrounds}"
    events_by_text = defaultdict[str, list[str]](list)
    for name in filter(columns.__contains__, names):
        for event in (event for event, cell in columns[name].as_shipped.items() if cell.lost):
            events = events_by_text[CLUSTERS[name].announcements.get(event, NOT_ANNOUNCED)]
            if f"`{event}`" not in events:
                events.append(f"`{event}`" if name == shipped else f"`{event}` (as recommended)")
    if events_by_text:
        yield "\n".join(f"* {', '.join(events)}: {text}" for text, events in events_by_text.items())


def render_stalls(stalls: Mapping[str, Stalls]) -> str:
    """Return the Markdown of the stalls, which have the keys of `CLUSTERS`."""
    head = ("cluster", *(f"`{event}`: {who}" for event in EVENTS for who in ("producers", "consumers")))
    rows = [
        (cluster.title, *(text for event in EVENTS for text in _figures(stalls[name].by_event.get(event))))
        for name, cluster in CLUSTERS.items()
        if name in stalls
    ]
    origins = render_origins(measured.origin for measured in stalls.values())
    return "\n\n".join([STALLS, render_markdown(head, rows), origins])


def _figures(stall: Stall | None) -> tuple[str, str]:
    if stall is None:
        return "not measured", "not measured"
    remarks = [" plus your operator's time"] * stall.needs_promotion + ["; lost messages"] * stall.has_loss
    return "".join([stall.producers, *remarks]), stall.consumers


def _quoted(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
