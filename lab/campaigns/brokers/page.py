"""Renders the page from the columns of the assessed clusters."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Final

from checkers.report.text_tables import render_markdown
from lab.campaigns.brokers.clusters import CLUSTERS, Cluster
from lab.campaigns.brokers.column import Cell, Column
from lab.stored.formatting import NOTHING

HEAD: Final = """# What each broker survives

`make brokers` writes this page from one [assessment](../assess.md) of each broker; do not edit it. The servers have
their vendors' defaults, except that the topic is replicated on all brokers, and for what a broker's section names. The
lab's producers always wait for an acknowledgement, also where a client library does not by default. Kafka's
client is librdkafka.

**Each cell is a sample**: one run of [an event](../assess.md#the-events) on a new cluster, on one machine. *No loss* is
no proof. The number of lost messages follows from the load and the length of the fault, so it does not rank the
brokers. A loss need not be a defect, since vendors choose defaults for speed; the section of each broker says which
losses its manual announces. Its load average includes the lab's own work just before."""
RESULTS: Final = (
    "*As promised* means that the settings rule out a loss in this event, and *may be luck* that they do not. The "
    "section of a broker explains each of its other results."
)
DOWNTIMES: Final = (
    "Each cell has the longest stall of the producers, and below it that of the consumers. It depends on the "
    "machine and on the clients' timeouts. A stall *until healed* ended only because the lab ended the fault."
)
NOT_ANNOUNCED: Final = "We know of no passage in the vendor's manual that announces this loss."

Cells = Mapping[str, Cell]


def page(columns: Mapping[str, Column]) -> str:
    """Render the page. `columns` has the keys of `CLUSTERS`; the page names the clusters that it lacks."""
    return "\n\n".join(_blocks(columns)) + "\n"


def _blocks(columns: Mapping[str, Column]) -> Iterator[str]:
    assessed = [(cluster, columns[name]) for name, cluster in CLUSTERS.items() if name in columns]
    yield HEAD
    if missing := [cluster.title for name, cluster in CLUSTERS.items() if name not in columns]:
        yield f"Not assessed: {'; '.join(missing)}."
    head = ("broker", "as shipped", "the lab's advice", "with the advice")
    yield render_markdown(head, [_overview(cluster, column) for cluster, column in assessed])
    as_shipped = {cluster.title: column.as_shipped for cluster, column in assessed}
    advised = {cluster.title: column.with_advice for cluster, column in assessed if column.with_advice}
    yield from ("## As shipped", RESULTS, _table(as_shipped, _result), DOWNTIMES, _table(as_shipped, _downtimes))
    if advised:
        yield from ("## With the advice", _table(advised, _result), "The stalls:", _table(advised, _downtimes))
    for cluster, column in assessed:
        yield from _section(cluster, column)


def _overview(cluster: Cluster, column: Column) -> tuple[str, ...]:
    with_advice = _findings(column.with_advice) if column.with_advice else NOTHING
    if column.worse:
        with_advice += f"<br>{len(column.worse)} of {len(column.with_advice)} events got worse"
    advice = "<br>".join(f"`{setting}`" for setting, _ in column.advice) or NOTHING
    return f"{cluster.title} ({column.version})", _findings(column.as_shipped), advice, with_advice


def _findings(cells: Cells) -> str:
    """Return a line for each result but "no loss", with its events, so that an undecided run is never hidden."""
    others = {event: cell for event, cell in cells.items() if not cell.kind.is_survived}
    results = {event: "✗ loses messages" if cell.lost else cell.result for event, cell in others.items()}
    lines = [f"{result}: {events}" for result, events in _events_by_text(results)]
    return "<br>".join([*lines, f"no loss in {len(cells) - len(others)} of {len(cells)} events"])


def _section(cluster: Cluster, column: Column) -> Iterator[str]:
    yield f"## {cluster.title}"
    yield " ".join((column.conditions, *column.notes, f"[Its chapter](../{cluster.chapter}) lists further losses."))
    remarks = []
    for event, cell in column.as_shipped.items():
        if text := " ".join(filter(None, (cell.reason, column.unhelped.get(event)))):
            remarks.append(f"**{cell.title}.** {text}")
    losing = [event for event, cell in column.as_shipped.items() if cell.lost]
    announced = {event: cluster.announcements.get(event, NOT_ANNOUNCED) for event in losing}
    remarks += [f"**The vendor on {events}:** {text}" for text, events in _events_by_text(announced)]
    operated = {event: cell.operator for event, cell in column.as_shipped.items()}
    remarks += [f"In {events}: {text}" for text, events in _events_by_text(operated)]
    remarks += [f"**Advice:** `{setting}`. {vendor}".strip() for setting, vendor in column.advice]
    advised = {event: cell.reason for event, cell in column.with_advice.items()}
    remarks += [f"With the advice, in {events}: {text}" for text, events in _events_by_text(advised)]
    worse = {event: text for event, text in column.worse.items() if event not in column.newly_failing}
    remarks += [f"Worse in {events}: {text}" for text, events in _events_by_text(worse)]
    if remarks:
        yield "\n".join(f"* {remark}" for remark in remarks)


def _events_by_text(texts: Mapping[str, str]) -> Iterable[tuple[str, str]]:
    """Return each distinct text that is not empty, with the names of the events that have it."""
    distinct = dict.fromkeys(filter(None, texts.values()))
    return [(text, ", ".join(f"`{event}`" for event in texts if texts[event] == text)) for text in distinct]


def _result(cell: Cell) -> str:
    return f"**{cell.result}**" if cell.lost else cell.result


def _downtimes(cell: Cell) -> str:
    return f"{cell.producers_down}<br>{cell.consumers_down}"


def _table(columns: Mapping[str, Cells], text_of: Callable[[Cell], str]) -> str:
    """Render a table with a row for each event that any of the clusters has."""
    titles = {event: cell.title for cells in columns.values() for event, cell in cells.items()}
    rows = [
        (title, *(text_of(cells[event]) if event in cells else NOTHING for cells in columns.values()))
        for event, title in titles.items()
    ]
    return render_markdown(("event", *columns), rows)
