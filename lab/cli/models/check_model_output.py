"""Renders the result of `lab check --model` as text, as JSON and as a picture."""

import json
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from checkers.api import (
    Decision,
    History,
    Minimal,
    Operation,
    witness_operations,
)
from checkers.counter_examples.anomalies import anomaly_phrase, class_name, counts_text
from checkers.linearizability import picture
from checkers.linearizability.decision import InterpretationVerdict
from checkers.linearizability.sentences import value_text
from checkers.results.summary import Summary
from checkers.results.verdict import Validity
from lab.cli.models.check_model_options import CheckOptions
lazy from checkers.counter_examples.checked import identity

if TYPE_CHECKING:
    from checkers.counter_examples.counter_example import CounterExample
    from checkers.report.history_page.run_result import RunResult


WITNESS_SHOWN = 12
LOST_SHOWN = 30
CONFIGURATIONS_SHOWN = 3
DRAWN_MAX = 24
LAB_NOTE = (
    "each queue or key is judged as one strict object, whatever the configuration promises; whether promises were "
    "kept, faults were proven and enough was done is judged by `lab check` without --model"
)


@dataclass(slots=True)
class ModelResult:
    """The decision about a history with everything that the output needs: `small` is the minimal invalid history."""

    history: History
    decision: Decision
    example: CounterExample | None = None
    small: Minimal | None = None
    small_decision: Decision | None = None
    small_path: Path | None = None
    """Like the other paths, it is set once its file has been written."""
    picture_path: Path | None = None
    report_path: Path | None = None
    order_path: Path | None = None
    ordered: bool = False
    run: RunResult | None = None  # what the report says, if the history is that of one of the lab's runs

    @property
    def shown_example(self) -> CounterExample | None:
        """The example of the run's report, unless a minimal history was asked for or there is no such report."""
        return self.run.example if self.run and self.run.example and self.small is None else self.example


def _diagram(result: ModelResult) -> picture.Diagram:
    """Draw the minimal history if there is one, else the counter-example with the operations concurrent to it."""
    if result.small is not None:
        marked = set(map(identity, result.example.operations)) if result.example is not None else set()
        proof = [operation for operation in result.small.operations if identity(operation) in marked]
        if not proof or result.small.notes:  # its offsets or sums may differ from those of the example
            proof = witness_operations(result.small_decision) if result.small_decision is not None else []
        return picture.diagram(result.small.operations, proof)
    proof = [] if result.shown_example is None else list(result.shown_example.operations)
    if len(proof) > picture.SHOWN_MAX:
        return picture.diagram(proof, proof)
    return picture.diagram(picture.around(result.history.operations, proof), proof)


def svg_text(path: Path, result: ModelResult) -> str:
    """Return the picture of an invalid history as SVG."""
    example = result.shown_example
    anomaly = f"not {result.decision.promise}" if example is None else example.finding.name
    title = f"{result.decision.model}: {anomaly}"
    operations_text = f"{len(result.history)} operations of {path.name}"
    subtitle = (
        operations_text
        if result.small is None or result.small.needs_file
        else f"{len(result.small.operations)} of {operations_text}; they are invalid alone"
    )
    return picture.svg(_diagram(result), title, subtitle)


def _counts_text(result: ModelResult, options: CheckOptions) -> str:
    """Render the numbers of operations and processes; of a large history only its length, since the rest takes long.
    An invalid history is counted in the interpretation that its example and its page show."""
    history = result.history
    if len(history) > 100_000:
        return f"{len(history)} operations"
    if result.decision.validity is Validity.INVALID:
        history, _ = history.most_permissive(options.delivery)  # type: ignore[arg-type]
    operations = list(history.operations)
    outcomes = [operation.outcome for operation in operations]
    processes = len({operation.process for operation in operations})
    unknown = outcomes.count("info")
    failed = outcomes.count("fail")
    return f"{len(operations)} operations of {processes} processes, {unknown} of unknown outcome, {failed} failed"


def _operation_text(operation: Operation) -> str:
    process = picture.clean(str(operation.process), 20)
    return f"  lines {picture.where(operation):<13} process {process:<6} {picture.described(operation)}"


def _example_text(example: CounterExample) -> Iterator[str]:
    """Yield the operations of a counter-example; those of a cycle by name, each with why it precedes the next."""
    operations = example.operations
    finding = example.finding
    if finding.edges:
        for number, (operation, edge) in enumerate(zip(finding.cited, finding.edges, strict=True), 1):
            yield f"  T{number}{_operation_text(operation)}"
            yield f"      {edge.kind}: {picture.clean(edge.reason, 200)}"
        return
    if len(operations) > WITNESS_SHOWN:
        yield f"  {len(operations) - WITNESS_SHOWN} of its operations are left out"
    yield from map(_operation_text, example.most_telling(WITNESS_SHOWN))


def _verdict_text(result: ModelResult) -> str:
    """Render the verdict, with the name that the field gives to its anomaly if there is one."""
    decision = result.decision
    verdict = decision.verdict
    promise_text = {"valid": decision.promise, "invalid": f"not {decision.promise}", "unknown": "not decided"}[verdict]
    head = f"{promise_text} as {decision.model}{', since the history is vacuous' if decision.is_vacuous else ''}"
    witness = decision.witness if verdict == "invalid" else None
    if witness is None:
        return head
    example = result.shown_example
    name = picture.clean(example.finding.name if example else anomaly_phrase(witness.anomaly), 60)
    is_of_adya = witness.anomaly.startswith("G")  # such as G1c, by which the literature and Elle know the anomaly
    return f"{head} ({name}, {witness.anomaly})" if is_of_adya and witness.anomaly not in name else f"{head} ({name})"


def _loss_text(decision: Decision) -> str:
    """Render how many values of a queue are lost, and which; an empty string if none is."""
    if decision.validity is not Validity.INVALID or (loss := decision.loss) is None:
        return ""
    names = ", ".join(map(value_text, loss.values[:LOST_SHOWN]))
    names += f" and {more:,} more (--json lists all)" if (more := len(loss.values) - LOST_SHOWN) > 0 else ""
    count = f"{loss.certain:,} of {loss.acknowledged:,} acknowledged values {'is' if loss.certain == 1 else 'are'} lost"
    if loss.certain == len(loss.values):
        return f"{count}: {names}"
    return f"at least {count}; dequeues of unknown outcome may have taken the others of these: {names}"


def _has_dropped_write(result: ModelResult) -> bool:
    """Tell whether the example has a failed write of which the checker's own witness knows nothing."""
    failed = [op for op in (result.example.operations if result.example else ()) if op.outcome == "fail"]
    return bool(failed) and all(op.outcome != "fail" for op in witness_operations(result.decision))


def _reasons(result: ModelResult) -> Iterator[str]:
    """Yield the reasons of the verdict, the most important first."""
    decision = result.decision
    yield from filter(None, (_loss_text(decision), _verdict_text(result)))
    if decision.validity is Validity.INVALID:
        texts = [witness.text for witness in decision.witnesses[:WITNESS_SHOWN]]
        yield from (
            [result.example.finding.sentence, *texts[1:]] if result.example and _has_dropped_write(result) else texts
        )
    yield from decision.reasons


def result_text(path: Path, options: CheckOptions, result: ModelResult) -> str:
    """Return the result for a terminal: the verdict, its evidence, and the files that were written."""
    decision = result.decision
    verdict = decision.verdict
    loss = picture.clean(_loss_text(decision), 3000)
    logs = result.run.logs if result.run and result.small is None else None
    if logs is None:
        out = [f"{verdict}: {f'{loss}; ' if loss else ''}{_verdict_text(result)}"]
    else:
        out = [f"{verdict}: not {decision.promise} as {decision.model}", picture.clean(logs.line, 600)]
    if (example := result.shown_example) is not None:
        key = f" of key {example.key}" if example.key and example is result.example else ""
        out.append(picture.clean(f"anomaly:  {example.finding.name}{key}: {example.finding.sentence}", 2000))
        out.append("witness:")
        out.extend(_example_text(example))
    out.extend(f"because:  {picture.clean(reason, 600)}" for reason in decision.reasons)
    for reading in decision.readings:
        out += [
            f"  {reading.verdict} if {picture.clean(reading.means, 600)}:",
            f"    {interpretation_command(path, options, reading)}",
        ]
    if verdict == "invalid" and logs is None:
        out.extend(_prefix_text(decision))
        out.extend(_anomalies_text(decision))
    out.append(f"history:  {path} ({result.history.format}): {_counts_text(result, options)}")
    if result.history.format == "lab":
        out.append(f"note:     {LAB_NOTE}")
    out.extend(f"note:     {picture.clean(note, 600)}" for note in (*decision.notes, *result.history.notes))
    out.append(f"method:   {decision.method}: {decision.why}")
    if decision.coverage < 1.0:
        out.append(f"coverage: {decision.coverage:.1%} of the operations were decided")
    if result.small is not None:
        out.extend(_minimal_text(options, result, result.small))
    elif verdict == "invalid" and len((diagram := _diagram(result)).bars) <= DRAWN_MAX:
        out.append(picture.text(diagram))
    if result.picture_path is not None:
        out.append(f"picture:  {result.picture_path}")
    if result.report_path is not None:
        out.append(f"report:   {result.report_path}")
    if verdict == "valid" and result.order_path is not None:
        out.append(f"order:    a legal order is in {result.order_path}")
    elif verdict == "valid" and options.linearization is not None and not result.ordered:
        out.append(f"order:    no legal order was worked out for {options.linearization}")
    return "\n".join(out)


def interpretation_command(path: Path, options: CheckOptions, reading: InterpretationVerdict) -> str:
    """Return the command that checks the file under one interpretation."""
    return f"{shlex.join(['lab', 'check', str(path), *options.typed()])} {' '.join(reading.options)}"


def _prefix_text(decision: Decision) -> Iterator[str]:
    prefix = decision.prefix
    if prefix is None:
        return
    failing = decision.operations.operation(prefix.failing)
    if failing is not None:
        yield f"failing:  the first {len(prefix.rows)} operations have no legal order; none has a place for:"
        yield _operation_text(failing)
    for configuration in prefix.configurations[:CONFIGURATIONS_SHOWN]:
        state = picture.clean(configuration.state, 200)
        why = picture.clean(configuration.why, 300)
        yield f"  one order of {len(configuration.linearized)} of them leads to state {state}: {why}"


def _anomalies_text(decision: Decision) -> Iterator[str]:
    if counts := counts_text(decision):
        yield f"counts:   {counts}"
    first = decision.witness
    shown_classes = {class_name(first.anomaly)} if first is not None else set()
    for witness in decision.witnesses:
        if (name := class_name(witness.anomaly)) not in shown_classes:
            shown_classes.add(name)
            yield f"also:     {name}: {picture.clean(witness.text, 600)}"


def _minimal_text(options: CheckOptions, result: ModelResult, minimal_history: Minimal) -> Iterator[str]:
    size = f"{len(minimal_history.operations)} of {minimal_history.of}"
    predicate = "show the anomaly" if minimal_history.needs_file else "are invalid alone"
    yield f"minimal:  {size} operations {predicate} (* marks the counter-example)"
    yield picture.text(_diagram(result))
    for note in minimal_history.notes:
        yield f"note:     {note}"
    if minimal_history.needs_file or result.small_path is None:
        return
    arguments = ["lab", "check", str(result.small_path), "--model", options.model]
    if options.init is not None:
        arguments += ["--init", options.init]
    if options.null_read != "observed":
        arguments += ["--null-read", options.null_read]
    if options.delivery is not None:
        arguments += ["--delivery", options.delivery]
    if options.level is not None:
        arguments += ["--level", options.level]
    yield f"again:    {shlex.join(arguments)}"


def _operation_json(operation: Operation) -> dict[str, Any]:
    return {
        "f": operation.f, "process": operation.process, "key": operation.key,
        "argument": operation.argument, "result": operation.result,
        "outcome": operation.outcome, "invoked_line": operation.invoked_line, "returned_line": operation.returned_line,
    }  # fmt: skip


def json_text(path: Path, options: CheckOptions, result: ModelResult) -> str:
    """Return the result as one JSON object, for `--json`."""
    decision = result.decision
    summary = Summary(decision.verdict, bool(decision.validity), why=tuple(_reasons(result)))
    report: dict[str, Any] = summary.to_json() | {
        "valid": decision.validity.json, "model": decision.model, "history": str(path),
        "format": result.history.format, "operations": len(result.history), "method": decision.method,
        "method_why": decision.why, "engine": decision.engine, "counts": dict(decision.counts),
        "metrics": dict(decision.metrics), "reasons": list(decision.reasons), "coverage": decision.coverage,
        "nodes": decision.nodes, "anomaly": None, "text": None, "witness": [],
        "notes": [*decision.notes, *result.history.notes],
        "readings": [
            {
                "verdict": reading.verdict, "if": reading.means,
                "command": interpretation_command(path, options, reading),
            }
            for reading in decision.readings
        ],
    }  # fmt: skip
    if result.history.format == "lab":
        report["note"] = LAB_NOTE
    if decision.validity is Validity.INVALID:
        witness = decision.witness
        if witness is not None:
            report |= {"anomaly": witness.anomaly, "text": witness.text}
        report["witness"] = [_operation_json(operation) for operation in witness_operations(decision)]
        report["anomalies"] = [{"anomaly": witness.anomaly, "text": witness.text} for witness in decision.witnesses]
        if (loss := decision.loss) is not None:
            report |= {"lost": loss.certain, "acknowledged": loss.acknowledged, "missing_values": list(loss.values)}
        prefix = decision.prefix
        failing = None if prefix is None else decision.operations.operation(prefix.failing)
        report["failing"] = None if failing is None else _operation_json(failing)
        report["picture"] = result.picture_path and str(result.picture_path)
    if result.example is not None:
        report["example"] = {
            "name": result.example.finding.name, "sentence": result.example.finding.sentence,
            "operations": [_operation_json(operation) for operation in result.example.operations],
        }  # fmt: skip
        if _has_dropped_write(result):
            report |= {"text": result.example.finding.sentence, "witness": report["example"]["operations"]}
            report["anomalies"][0]["text"] = report["text"]
    if result.report_path is not None:
        report["report"] = str(result.report_path)
    if result.small is not None:
        report["minimal"] = {
            "path": result.small_path and str(result.small_path), "notes": list(result.small.notes),
            "operations": [_operation_json(operation) for operation in result.small.operations],
        }  # fmt: skip
    if result.order_path is not None:
        report["linearization"] = str(result.order_path)
    return json.dumps(report, indent=1)
