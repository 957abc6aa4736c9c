"""Builds the tables that a run's HTML report and terminal report share, from the details of several checks."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from checkers.declarations.check_names import CheckCode
from checkers.declarations.words import Words
from checkers.results.figure_names import ABOVE
from checkers.results.result_warnings import Figure, marked
from checkers.results.summary import further_outages, idle_suffix, onset_of_record, onset_text, outage_text, time_away
from checkers.results.verdict import Verdict
from checkers.text.formatting import term_text

LATENCY_COLUMNS: Final = ("p50", "p95", "p99", "p999", "max")


@dataclass(frozen=True, slots=True)
class Table:
    """A table of texts with a title. `right` has the columns that are aligned to the right, `bad` the rows that show a
    problem. The terminal report shows only tables that are `brief`."""

    title: str
    head: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]
    right: tuple[int, ...] = ()
    bad: frozenset[int] = frozenset()
    note: str = ""
    brief: bool = True


def tables(verdict: Verdict) -> list[Table]:
    """Return the tables of a verdict that have rows."""
    all_tables = (
        _durability(verdict),
        _terms(_details(verdict, CheckCode.ONE_LEADER_PER_TERM), verdict.words, verdict.has_messages),
        _obligations(_details(verdict, CheckCode.PROGRESS_WITH_QUORUM)),
        _latency(verdict),
        _taken_over(verdict),
        _offsets(verdict),
        _outages(verdict),
        _failed_sends(verdict),
        _departures(verdict),
        _staleness(_details(verdict, CheckCode.ROUTES_LEAD_TO_LEADERS)),
        _disagreements(_details(verdict, CheckCode.ROUTES_LEAD_TO_LEADERS)),
        _noticed(_details(verdict, CheckCode.MONITORING_NOTICES)),
        _growth(_details(verdict, CheckCode.NODES_STAY_STEADY)),
        _answers(_details(verdict, CheckCode.NODES_STAY_STEADY)),
    )
    return [table for table in all_tables if table.rows]


def _details(verdict: Verdict, checker: str) -> Mapping[str, Any]:
    record = verdict.record(checker)
    return record.details if record is not None else {}


def _seconds(value: float | None) -> str:
    return "–" if value is None else f"{value:.2f} s"


def _span(pair: Sequence[float | None]) -> str:
    low, high = pair
    return f"{low:.2f}–{'∞' if high is None else f'{high:.2f}'} s"


def _noticed(details: Mapping[str, Any]) -> Table:
    table_rows: list[tuple[str, ...]] = []
    bad: set[int] = set()
    for row in details.get("notices", ()):
        if row["after"] is None:
            bad.add(len(table_rows))
        after = "not noticed" if row["after"] is None else _span(row["after"])
        alert_text = f"{row['alert']}: {row['text']}" if row["alert"] else ""
        table_rows.append((row["title"], after, "; ".join(filter(None, (alert_text, row["doubt"]))) or "–"))
    for row in details.get("without cause", ()):
        bad.add(len(table_rows))
        table_rows.append(("no fault", f"at {row['at']:.2f} s", f"{row['alert']}: {row['text']}"))
    return Table("Alerts of the monitoring", ("fault", "after", "alert"), tuple(table_rows), (), frozenset(bad))


def _growth(details: Mapping[str, Any]) -> Table:
    rows: Sequence[Mapping[str, Any]] = details.get("growth", ())
    return Table(
        "Growth of each node's resources and response times with the number of operations",
        ("node", "figure", "from", "to", "for 1,000 operations"),
        tuple(
            (row["node"], row["what"], *(f"{row[name]:g}" for name in ("from", "to", "for 1,000 operations")))
            for row in rows
        ),
        (2, 3, 4), frozenset(number for number, row in enumerate(rows) if row["growing"]), brief=False,
    )  # fmt: skip


def _answers(details: Mapping[str, Any]) -> Table:
    rows: Iterable[Mapping[str, Any]] = details.get("answers ms", ())
    return Table(
        "Response times of each node outside of faults",
        ("node", "for", "median", "answers"),
        tuple((row["node"], row["what"], f"{row['median']:g} ms", f"{row['answers']:,}") for row in rows),
        (2, 3), brief=False,
    )  # fmt: skip


def fate_columns(rows: Sequence[Mapping[str, Any]], kept: str = "kept") -> list[str]:
    """Return the columns in which a table counts fates, beginning with its name for `kept` messages. Two of them are
    left out if they count nothing; verdicts of earlier releases lack these."""
    empty = [name for name in ("removed", "never seen") if not any(row.get(name) for row in rows)]
    return [name for name in (kept, "removed", "lost", "undecided", "never seen") if name not in empty]


def _durability(verdict: Verdict) -> Table:
    rows: Sequence[Mapping[str, Any]] = _details(verdict, CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD).get("durability", ())
    promise = f"promise, as {verdict.claimed_by} claims" if verdict.claimed_by else "promise"
    counted = ["acknowledged", *fate_columns(rows, kept="survived")]
    table_rows: list[tuple[str, ...]] = []
    bad: set[int] = set()
    is_brief = False
    for row in rows:
        causes = ", ".join(f"{count} by {kind}" for kind, count in row["lost by fault"].items())
        if row["lost"] or row["undecided"]:
            bad.add(len(table_rows))
        is_brief = is_brief or bool(row["lost"] or row["undecided"]) or row["level"].startswith("replicated")
        table_rows.append(
            (row["group"], row["level"], row["promise"],
             *(f"{row[name]:,}" for name in counted), causes or "–")
        )  # fmt: skip
    return Table(
        "Acknowledgement levels: what each promised and what survived",
        ("group", "level", promise, *counted, "lost by"),
        tuple(table_rows), tuple(range(3, 3 + len(counted))), frozenset(bad),
        "The loss of an acknowledged message always makes the run invalid, also if its level allows such a loss.",
        brief=is_brief,
    )  # fmt: skip


def _terms(details: Mapping[str, Any], words: Words, has_messages: bool) -> Table:
    overlaps = {(row["group"], row["terms"][1]): row["overlap"] for row in details.get("overlaps", ())}
    table_rows: list[tuple[str, ...]] = []
    bad: set[int] = set()
    for row in details.get("terms", ()):
        overlap = overlaps.get((row["group"], row["term"]))
        if row.get("disputed"):
            bad.add(len(table_rows))
        table_rows.append(
            (row["group"], term_text(row["term"]), row["leader"], _seconds(row["first"]), _seconds(row["last"]),
             str(row["acknowledged"]) if has_messages else "–",
             _span(overlap) if overlap is not None and overlap != [0.0, 0.0] else "–")
        )  # fmt: skip
    return Table(
        f"Leaders by {words.term}",
        ("group", words.term, words.leader, "first seen", "last seen", "acknowledged", "two leaders"),
        tuple(table_rows), (1, 3, 4, 5), frozenset(bad),
        "“Two leaders”: how long the former leader still reported itself as leader; at least and at most.",
    )  # fmt: skip


def _obligations(details: Mapping[str, Any]) -> Table:
    table_rows: list[tuple[str, ...]] = []
    bad: set[int] = set()
    for row in details.get("obligations", ()):
        stalls = [f"{kind} {low:.2f}–{high:.2f} s" for kind, low, high in row["stalls"]]
        if any(kind != "idle" for kind, _, _ in row["stalls"]):
            bad.add(len(table_rows))
        table_rows.append(
            (
                row["group"],
                _span((row["from"], row["to"])),
                f"{row['to'] - row['from']:.2f} s",
                ", ".join(stalls) or "–",
            )
        )
    return Table(
        "When groups had to make progress",
        ("group", "from – to", "duration", "without progress"), tuple(table_rows), (2,), frozenset(bad),
        "A group must make progress while the nodes that it needs run and are reachable, after a grace period.",
    )  # fmt: skip


def _figure(value: Any) -> str:
    if value is None:
        return "–"
    if isinstance(value, (list, tuple)):  # a lower bound, since some messages never arrived; 0 if none did
        return f"> {value[0]:g}" if value[0] else "never"
    return f"{value:g}"


def _quantile(row: dict[str, Any], name: str) -> str:
    return _figure([row[name], None] if name in row.get(ABOVE, ()) else row[name])


def _latency(verdict: Verdict) -> Table:
    names = fault_names(verdict)

    def phase(text: str) -> str:
        when, _, fault = text.partition(" ")
        return f"{'after' if when == 'recovery' else when} {names[fault]}" if fault in names else text

    table_rows = [
        (row["what"], phase(row["phase"]), f"{row['count']:,}", *(_quantile(row, name) for name in LATENCY_COLUMNS),
         str(row["censored"]) if row["censored"] else "–")
        for row in _details(verdict, CheckCode.LATENCY).get("quantiles ms", ())
    ]  # fmt: skip
    subject = marked("latency, ms", Figure.LATENCY, verdict.remarks)
    head = (subject, "phase", "count", *LATENCY_COLUMNS, "never arrived")
    if not verdict.has_messages:
        of_writes = tuple((row[0].replace("send", "write"), *row[1:-1]) for row in table_rows)
        return Table("Latency", head[:-1], of_writes, (2, 3, 4, 5, 6, 7))
    return Table("Latency", head, tuple(table_rows), (2, 3, 4, 5, 6, 7, 8))


def fault_names(verdict: Verdict) -> dict[str, str]:
    """Return the title of each fault by its id; if several faults have the same title, with the time of each."""
    titles = {fault.id: fault.title for fault in verdict.fault_rows}
    often = Counter(titles.values())
    begins = {fault.id: fault.injection.begin_s for fault in verdict.fault_rows}
    return {name: f"{title} at {begins[name]:.1f} s" if often[title] > 1 else title for name, title in titles.items()}


def _taken_over(verdict: Verdict) -> Table:
    names = fault_names(verdict)
    table_rows = [
        (row["group"], term_text(row["term"]), _span(row["at"]), names.get(row["fault"], row["fault"]),
         f"{row['lost'] - row.get('weaker', 0):,}", f"{row['weaker']:,}" if "weaker" in row else "–")
        for row in _details(verdict, CheckCode.LOSS_PER_FAULT).get("taken over", ())
    ]  # fmt: skip
    head = ("group", verdict.words.term, "began", "fault", "lost", "lost after a weaker answer")
    note = f"Messages that the log of the next {verdict.words.leader} lacked."
    bad = frozenset(range(len(table_rows)))
    return Table(f"Messages lost by changes of {verdict.words.leader}", head, tuple(table_rows), (1, 4, 5), bad, note)


def _offsets(verdict: Verdict) -> Table:
    """Return a row for each fault and consumer group, with the time of the queue that recovered last.

    A row is bad if its queue never recovered although no later fault interrupted the recovery.
    """
    names = fault_names(verdict)
    rows: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    latest: dict[tuple[str, str], Mapping[str, Any]] = {}  # the last row of each queue; rows are ordered by time
    for row in _details(verdict, CheckCode.CONSUMER_OFFSETS_KEPT).get("after faults", ()):
        rows.setdefault((row["fault"], row["group"]), []).append(row)
        latest[row["group"], row["queue"]] = row
    order = {name: number for number, name in enumerate(names)}
    table_rows: list[tuple[str, ...]] = []
    bad: set[int] = set()
    for (fault, group), group_rows in sorted(rows.items(), key=lambda item: (order.get(item[0][0], 0), item[0])):
        never_recovered = [row for row in group_rows if row["right after"][1] is None]
        recovery = _span(max((row["right after"] for row in group_rows), key=lambda span: (span[1] or 0.0, span[0])))
        if any(latest[row["group"], row["queue"]] is row for row in never_recovered):
            bad.add(len(table_rows))
            recovery = "never"
        elif never_recovered:
            recovery = "not before the next fault"
        by = ", ".join(sorted({node for row in group_rows for node in row["by"]})) or "–"
        requests, wrong = (str(sum(row[name] for row in group_rows)) for name in ("asked", "not right"))
        table_rows.append((names.get(fault, fault), group, str(len(group_rows)), requests, wrong, by, recovery))
    head = ("fault", "consumer group", "queues", "requests", "wrong or no answer", "by", "all correct after")
    title = "Recovery of consumer offsets after faults"
    note = "Consumers request their offsets only when they start or take over a queue."
    return Table(
        title, head, tuple(table_rows), (2, 3, 4), frozenset(bad), note, brief=any(row[4] != "0" for row in table_rows)
    )


def _disagreements(details: Mapping[str, Any]) -> Table:
    table_rows = [
        (row["group"], row["topic"], " and ".join(row["name servers"]), row["from"], " / ".join(row["told"]),
         _seconds(row["since"]), _span(row["lasted"]))
        for row in details.get("disagreements", ())
    ]  # fmt: skip
    head = ("group", "topic", "name servers", "asked from", "routes", "since", "duration")
    return Table("When name servers gave different routes", head, tuple(table_rows), (5,), brief=False)


def _outages(verdict: Verdict) -> Table:
    """Return the instants from which the figure of each fault follows. Older verdicts do not have them."""
    names = fault_names(verdict)
    of_faults = _details(verdict, CheckCode.RECOVERY_TIME).get("service", {})
    outages = [(names.get(fault, fault), row) for fault, row in of_faults.items()]
    further = further_outages(verdict.outages)
    outages += [(onset_text(onset_of_record(row), names.get(row.get("fault", ""), "")), row) for row in further]
    table_rows = [
        (name, row["scope"].removeprefix("send").strip() or "all", _span(row["certain"]),
         _span(row["possible"]), outage_text(time_away(row)) + idle_suffix(row))
        for name, row in outages
        if row.get("certain")
    ]  # fmt: skip
    head = (
        "fault",
        verdict.words.queue if verdict.has_messages else "writes",
        "certainly down",
        "possibly down",
        "downtime",
    )
    note = "A fault that met the outage of another one repeats it, so the rows do not add up."
    return Table("Downtime of each fault", head, tuple(table_rows), note=note)


def _failed_sends(verdict: Verdict) -> Table:
    """Return what clients were answered while they got no promise. Older recordings of verdicts do not tell it."""
    names = fault_names(verdict)
    table_rows = [
        (names.get(row["fault"], row["fault"]), *(f"{row[answer]:,}" for answer in ("weaker", "refused", "unanswered")))
        for row in _details(verdict, CheckCode.RECOVERY_TIME).get("recoveries", ())
        if row["scope"] == "send" and row["failing"] and "weaker" in row
    ]
    if not verdict.has_messages:
        of_writes = tuple((row[0], *row[2:]) for row in table_rows)
        return Table("Writes while no node served", ("fault", "refused", "no answer"), of_writes, (1, 2))
    answer = verdict.words.an_acknowledgement
    note = (
        "From each fault until the next one; the sends after a promotion also count for the fault before it. "
        f"A weaker answer than {answer} promises nothing."
    )
    head = ("fault", "weaker answer", "refused", "no answer")
    return Table(f"Sends without {answer}", head, tuple(table_rows), (1, 2, 3), note=note)


def _departures(verdict: Verdict) -> Table:
    names = fault_names(verdict)
    table_rows = [
        (names.get(row["fault"], row["fault"]), row["node"], row["name server"], _span(row["listed"]))
        for row in _details(verdict, CheckCode.RECOVERY_TIME).get("departures", ())
    ]
    head = ("fault", "unavailable broker", "name server", "still listed for")
    note = "∞: until the fault was healed."
    return Table("How long name servers listed unavailable brokers", head, tuple(table_rows), note=note, brief=False)


def _staleness(details: Mapping[str, Any]) -> Table:
    table_rows = [
        (row["group"], term_text(row["term"]), row["name server"], row["from"], _span(row["stale"]))
        for row in details.get("staleness", ())
    ]
    head = ("group", "term", "name server", "asked from", "named the former leader for")
    return Table("How long routes were stale", head, tuple(table_rows), (1,), brief=False)
