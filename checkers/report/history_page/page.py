"""Renders the HTML page of `lab check --report`: one self-contained file, with all texts of the history escaped."""

from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from checkers.api import Decision, History
from checkers.counter_examples.anomalies import class_name, counts_text
from checkers.counter_examples.checked import CheckedHistory
from checkers.counter_examples.counter_example import CounterExample
from checkers.counter_examples.example_picture import example_picture
from checkers.counter_examples.labels import label, lines_text
from checkers.linearizability.formats.fields import Fields
from checkers.linearizability.garbage_collection import garbage_collection_paused
from checkers.report.assets import history_assets, pack_data, templates
from checkers.report.history_page.faults import read_faults
from checkers.report.history_page.viewer_data import OPERATIONS_MAX, Excerpt, ViewerData
from checkers.text.formatting import joined
lazy from checkers.report.history_page.run_result import RunResult, run_result

DATA_BYTES_MAX: Final = 9_000_000
"""The size of the packed data, so that a page stays below 10 MB. A page that would be larger shows fewer operations."""

ANOMALIES_LISTED: Final = 40


def render_page(
    checked: CheckedHistory,
    example: CounterExample | None,
    *,
    command: str = "",
    commands: Sequence[str] = (),
    fields: Fields | None = None,
    notes: Sequence[str] = (),
    run: RunResult | None = None,
) -> bytes:
    """Return the page of a checked history and its counter-example.

    `command` is the command line that checked it, and `commands` has one for each interpretation that the decision
    lists. `fields` are the names of the members in its file, and `notes` remarks for the first screen.
    `run` is the result that the report has, if the history is that of one of the lab's runs.
    """
    history = checked.history
    decision = checked.decision
    faults = read_faults(history, fields or Fields())
    if run is None and history.format == "lab" and faults is not None:
        run = _run_result(checked)
    picture = example_picture(example, checked.model_name) if example else None
    if run and run.logs and run.example:
        example, picture = run.example, run.logs.picture
    with garbage_collection_paused():
        viewer = ViewerData(checked, example, faults or ())
        limit = OPERATIONS_MAX
        while len(data := pack_data((excerpt := viewer.excerpt(limit)).data)) > DATA_BYTES_MAX:
            limit = int(min(limit, len(viewer.operations)) * 0.9 * DATA_BYTES_MAX / len(data))
    readings = zip(decision.readings, commands or [" ".join(each.options) for each in decision.readings], strict=True)
    all_notes = [*history.notes, *_notes(checked, viewer, has_faults=faults is not None)]
    witnesses = decision.witnesses[:ANOMALIES_LISTED] if example else ()
    page = (
        templates()
        .get_template("history_page/page.html.j2")
        .render(
            word=decision.verdict,
            name=Path(history.path).name or "history",
            system=run.system if run else "",
            run_anomalies=run.anomalies if run else (),
            verdict_text=_verdict_text(decision),
            headline=_headline(decision, example, run),
            sentence=example.finding.sentence if example else _sentence(checked, viewer),
            example=picture,
            reasons=decision.reasons,
            remarks=[*_allowed(run), *notes, *decision.notes],
            readings=[{"verdict": each.verdict, "means": each.means, "command": text} for each, text in readings],
            figures=_figures(history, viewer, excerpt),
            left_out=excerpt.left_out,
            anomalies=[(class_name(each.anomaly), each.text) for each in witnesses],
            counts=counts_text(decision),
            notes=all_notes,
            facts=_facts(checked, command),
            page={**history_assets().members(), "data": data},
        )
    )
    return page.encode(errors="replace")


def _run_result(checked: CheckedHistory) -> RunResult:
    return run_result(checked, None)


def _verdict_text(decision: Decision) -> str:
    promise = {"valid": decision.promise, "invalid": f"not {decision.promise}", "unknown": "not decided"}
    return f"{promise[decision.verdict]} as {decision.model}"


def _allowed(run: RunResult | None) -> list[str]:
    """Return why the verdict of a run ignores the anomalies that make its history invalid; nothing if it does not."""
    if run is None or not run.anomalies or not all(anomaly.is_allowed for anomaly in run.anomalies):
        return []
    return ["this breaks no promise, so it does not count against the run's own verdict"]


def _headline(decision: Decision, example: CounterExample | None, run: RunResult | None) -> str:
    if run is not None and run.anomalies:
        clauses = [anomaly.render_in_words() for anomaly in run.anomalies]
        return f"not linearizable: {joined(clauses, len(clauses))}"
    if example is not None:
        return example.finding.name
    if decision.is_vacuous:
        return "nothing was observed"
    if decision.verdict == "unknown":
        return "the file can be read in several ways" if decision.readings else "not decided"
    return decision.promise


def _sentence(checked: CheckedHistory, viewer: ViewerData) -> str:
    """Return the sentence for a history without a counter-example."""
    decision = checked.decision
    objects = viewer.objects.all
    if decision.verdict == "valid":
        if not any(part.orders for part in objects):
            return f"No operation breaks the rules of {decision.model}. They promise no single order, so none is drawn."
        how = "each between its call and its return" if checked.real_time_counts else "whatever their times"
        return f"The operations fit one order, {how}, in which the model gives the same answers."
    if decision.is_vacuous:
        return "No operation showed what was stored, so any system would give these answers."
    if decision.readings:
        return "The verdict depends on something that the file does not say."
    stuck = next((part for part in objects if part.undecided is not None and part.orders), None)
    if stuck is None or stuck.undecided is None:
        return "The history neither proves nor refutes the model."
    op = stuck.operations[stuck.undecided]
    where = ", ".join(filter(None, (f"process {op.process}", lines_text(op))))
    return (
        f"A legal order was found for {stuck.orders[0].length:,} of the {len(stuck.operations):,} operations"
        f"{f' of key {stuck.name}' if stuck.name else ''}; the search stopped at {label(op, checked.model_name)} "
        f"({where})."
    )


def _figures(history: History, viewer: ViewerData, excerpt: Excerpt) -> list[tuple[str, str, bool]]:
    """Return the figures of the first screen: each with its label, and whether it is bad."""
    outcomes = Counter(op.outcome for op in viewer.operations)
    verdicts = Counter(part.verdict for part in viewer.objects.all)
    keys = len(viewer.objects.all)
    figures = [
        (len(history), "operation", "operations"),
        (len({op.process for op in viewer.operations}), "process", "processes"),
        (outcomes["info"], "of unknown outcome", "of unknown outcome"),
        (outcomes["fail"], "failed", "failed"),
        (len(viewer.faults), "fault", "faults"),
        (keys if keys > 1 else 0, "key", "keys"),
    ]
    result = [(f"{count:,}", one if count == 1 else many, False) for count, one, many in figures if count]
    if keys > 1 and verdicts["invalid"]:
        result.append((f"{verdicts['invalid']:,}", "of them invalid", True))
    if keys > 1 and verdicts["unknown"]:
        result.append((f"{verdicts['unknown']:,}", "of them undecided", False))
    if excerpt.left_out:
        result.append((f"{len(excerpt.data['operations']['key']):,}", "operations on this page", False))
    return result


def _notes(checked: CheckedHistory, viewer: ViewerData, *, has_faults: bool) -> list[str]:
    """Return the remarks on what the page itself shows."""
    notes = [] if has_faults else ["faults are not drawn, because the file could not be read a second time"]
    if checked.history.is_ambiguous:
        reading = "most permissive" if checked.decision.verdict == "invalid" else "usual"
        notes.append(f"the file can be interpreted in several ways; orders and keys are those of the {reading} one")
    if checked.decision.verdict == "invalid" and any(part.verdict == "unknown" for part in viewer.objects.all):
        notes.append("a key stays undecided if a short search has no result; one invalid key decides the history")
    return notes


def _facts(checked: CheckedHistory, command: str) -> Mapping[str, str]:
    history = checked.history
    decision = checked.decision
    facts = {
        "command": command,
        "file": history.path and f"{history.path} ({history.format})",
        "model": decision.model,
        "method": f"{decision.method}: {decision.why}",
        "searched": f"{decision.nodes:,} configurations" if decision.nodes else "",
    }
    return {name: value for name, value in facts.items() if value}
