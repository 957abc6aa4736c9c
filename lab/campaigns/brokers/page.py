"""Renders the page from the columns of the assessed clusters."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from checkers.text.tables import render_markdown
from lab.assessment.rendering.steps import LABELS
from lab.campaigns.brokers.clusters import CLUSTERS, Cluster
from lab.campaigns.brokers.column import Cell, Column
from lab.campaigns.brokers.forecast_fit import Fit
from lab.stored.formatting import NOTHING

HEAD: Final = """# What each broker survives

`make brokers` writes this page from [assessments](../assess.md); do not edit it.

* **As shipped**, the servers have their vendors' defaults, except for what a broker's section names. The topic is
  replicated on all brokers, but RabbitMQ has its default, a classic queue with one replica.
* **As the vendor recommends**, the cluster follows the vendor's manual. Its section names the settings and sources.
* **The lab's advice** starts from the shipped cluster, and has [two steps](../advice.md): the first against the failure
  of one node or zone, the second against a power cut of all nodes.

The lab's producers always wait for an acknowledgement, even where a client library does not by default. Kafka's client
is librdkafka.

**Each cell is a sample**: one run of [an event](../assess.md#the-events), on one machine. *No loss* is no proof. The
number of lost messages follows from the load and the length of the fault, so it does not rank the brokers. A loss need
not be a defect, since vendors choose defaults for speed; each section says which losses the manual announces."""
OLDER: Final = (
    "That release had fewer events, no zones and no forecasts, and gave its advice in one step. It did not block "
    "replication or fsyncs before a fault, so it missed some losses."
)
FORECASTS: Final = (
    "[`lab audit`](../audit.md) forecasts the worst case of each event without a run. A run *contradicts* it by a loss "
    "that was ruled out or exceeds its bound, or by sends that stop although they should continue. A forecast is "
    "*exactly right* if the run agrees on whether messages are lost and on how sends fare. Undecided runs and runs "
    "with the advice are not counted. The forecasts were developed with these brokers, so this is no blind test. "
    "A cell counts with the forecast that was made before its run, even if `lab audit` was corrected afterwards."
)
RESULTS: Final = (
    "*As promised* means that the settings rule out a loss in this event, and *may be luck* that they do not. The "
    "guide explains [the other results](../assess.md#the-table). A dash means that the event was not run on a cluster."
)
DOWNTIMES: Final = (
    "A table of stalls has the longest one of the producers, and below it that of the consumers. Both depend on the "
    "machine and on the clients' timeouts. A stall *until healed* ended only because the lab ended the fault. "
    "*CPU wait* is the part of a stall in which a node waited for a CPU of this machine."
)
OLDER_MARK: Final = "(brokerlab 0.3.0)"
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
    if older := [cluster.title for cluster, column in assessed if column.is_older]:
        yield f"**Measured with brokerlab 0.3.0, and not since:** {'; '.join(older)}. {OLDER}"
    shipped = [name for name, cluster in CLUSTERS.items() if cluster.is_shipped]
    head = ("broker", "as shipped", "as the vendor recommends", "the lab's advice", "with the advice")
    yield render_markdown(head, [_overview(name, columns) for name in shipped])
    yield from (RESULTS, DOWNTIMES)
    yield from _tables("As shipped", _cells_of(shipped, columns))
    yield from _tables("As the vendor recommends", _cells_of((CLUSTERS[name].recommended for name in shipped), columns))
    advised = {_label(cluster, column): column.with_advice for cluster, column in assessed if column.with_advice}
    yield from _tables("With the advice", advised)
    yield from _forecasts(assessed)
    for name in shipped:
        for each in dict.fromkeys((name, CLUSTERS[name].recommended or name)):
            yield from _section(each, columns.get(each))


def _label(cluster: Cluster, column: Column) -> str:
    return f"{cluster.title} {OLDER_MARK}" if column.is_older else cluster.title


def _cells_of(names: Iterable[str], columns: Mapping[str, Column]) -> dict[str, Cells]:
    return {_label(CLUSTERS[name], columns[name]): columns[name].as_shipped for name in names if name in columns}


def _tables(heading: str, columns: Mapping[str, Cells]) -> Iterator[str]:
    if columns:
        yield from (f"## {heading}", _table(columns, _result), "The stalls:", _table(columns, _downtimes))


def _forecasts(assessed: Iterable[tuple[Cluster, Column]]) -> Iterator[str]:
    yield from ("## How often the forecast was right", FORECASTS)
    fits = {
        cluster.title: [cell.fit for cell in column.as_shipped.values() if cell.fit] for cluster, column in assessed
    }
    fits["all"] = [fit for of_cluster in fits.values() for fit in of_cluster]
    rows = [(title, *map(str, _counts(each))) for title, each in fits.items() if each]
    head = ("cluster", "cells", "contradicted", "not contradicted", "of those, exactly right")
    yield render_markdown(head, rows) if rows else "No measured cell has a forecast."


def _counts(fits: Sequence[Fit]) -> tuple[int, ...]:
    contradicted = fits.count(Fit.CONTRADICTED)
    return len(fits), contradicted, len(fits) - contradicted, fits.count(Fit.EXACT)


def _overview(name: str, columns: Mapping[str, Column]) -> tuple[str, ...]:
    cluster, column = CLUSTERS[name], columns.get(name)
    if cluster.recommended == name:
        recommended = "the same cluster"
    else:
        recommended = _summary(columns.get(cluster.recommended)) if cluster.recommended else "another mode"
    advice = (_advice(column), _with_advice(column)) if column else (NOTHING, NOTHING)
    return f"{cluster.title} ({cluster.version})", _summary(column), recommended, *advice


def _summary(column: Column | None) -> str:
    if column is None:
        return "not assessed"
    return _findings(column.as_shipped) + (f"<br>{OLDER_MARK}" if column.is_older else "")


def _advice(column: Column) -> str:
    if column.steps:
        return "<br>".join(f"{LABELS[step.goal]}: {_quoted(step.changes)}" for step in column.steps)
    if column.advice:
        return "<br>".join(f"`{setting}`" for setting, _ in column.advice)
    if list(column.unhelped) == ["power-all"]:
        return "separate power supplies"
    return "none needed" if all(cell.kind.is_survived for cell in column.as_shipped.values()) else "none known"


def _with_advice(column: Column) -> str:
    """Two single runs may differ by chance, so this points to the details and counts no events as worse."""
    if not column.with_advice:
        return NOTHING
    return _findings(column.with_advice) + ("<br>its section names possible drawbacks" if column.worse else "")


def _quoted(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _findings(cells: Cells) -> str:
    """Return a line for each result but "no loss", with its events, so that an undecided run is never hidden."""
    others = {event: cell for event, cell in cells.items() if not cell.kind.is_survived}
    results = {event: "✗ loses messages" if cell.lost else cell.result for event, cell in others.items()}
    lines = [f"{result}: {events}" for result, events in _events_by_text(results)]
    return "<br>".join([*lines, f"no loss in {len(cells) - len(others)} of {len(cells)} events"])


def _section(name: str, column: Column | None) -> Iterator[str]:
    cluster = CLUSTERS[name]
    yield f"## {cluster.title}"
    yield cluster.background
    if column is None:
        yield f'This cluster has not been assessed. `make brokers ARGS="--only {name}"` does that.'
        return
    if column.is_older:
        yield "**These results are from brokerlab 0.3.0.**"
    duration = [] if column.wall_s is None else [f"The assessment took {column.wall_s:,.0f} s."]
    chapter = f"[The broker's chapter](../{cluster.chapter}) lists further losses."
    yield " ".join((column.conditions, *duration, *column.notes, chapter))
    if remarks := _event_remarks(cluster, column) + _advice_remarks(column):
        yield "\n".join(f"* {remark}" for remark in remarks)


def _event_remarks(cluster: Cluster, column: Column) -> list[str]:
    remarks = []
    for event, cell in column.as_shipped.items():
        is_explained_by_step = bool(column.steps) and event in column.with_advice
        unhelped = None if is_explained_by_step else column.unhelped.get(event)
        if text := " ".join(filter(None, (cell.reason, cell.against_forecast, unhelped))):
            remarks.append(f"**{cell.title}.** {text}")
    losing = [event for event, cell in column.as_shipped.items() if cell.lost]
    announced = {event: cluster.announcements.get(event, NOT_ANNOUNCED) for event in losing}
    remarks += [f"**The vendor on {events}:** {text}" for text, events in _events_by_text(announced)]
    operated = {event: cell.operator for event, cell in column.as_shipped.items()}
    remarks += [f"In {events}: {text}" for text, events in _events_by_text(operated)]
    return remarks


def _advice_remarks(column: Column) -> list[str]:
    if column.steps:
        return [f"**{step.title}:** {_quoted(step.changes)}. {step.effect}" for step in column.steps]
    remarks = [f"**Advice:** `{setting}`. {vendor}".strip() for setting, vendor in column.advice]
    advised = {event: cell.reason for event, cell in column.with_advice.items()}
    remarks += [f"With the advice, in {events}: {text}" for text, events in _events_by_text(advised)]
    worse = {event: text for event, text in column.worse.items() if event not in column.newly_failing}
    remarks += [f"Worse in a single run of {events}: {text}" for text, events in _events_by_text(worse)]
    return remarks


def _events_by_text(texts: Mapping[str, str]) -> Iterable[tuple[str, str]]:
    """Return each distinct text that is not empty, with the names of the events that have it."""
    distinct = dict.fromkeys(filter(None, texts.values()))
    return [(text, _quoted(event for event in texts if texts[event] == text)) for text in distinct]


def _result(cell: Cell) -> str:
    result = f"**{cell.result}**" if cell.lost else cell.result
    return f"{result} ({LABELS[cell.step]})" if cell.step else result


def _downtimes(cell: Cell) -> str:
    wait = f" (CPU wait {cell.cpu_wait_s:.0f} s)" if cell.cpu_wait_s else ""
    return f"{cell.producers_down}{wait}<br>{cell.consumers_down}"


def _table(columns: Mapping[str, Cells], text_of: Callable[[Cell], str]) -> str:
    """Render a table with a row for each event that any of the clusters has."""
    titles = {event: cell.title for cells in columns.values() for event, cell in cells.items()}
    rows = [
        (title, *(text_of(cells[event]) if event in cells else NOTHING for cells in columns.values()))
        for event, title in titles.items()
    ]
    return render_markdown(("event", *columns), rows)
