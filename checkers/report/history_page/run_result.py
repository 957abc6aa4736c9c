"""For `lab check --report` on a history that the lab recorded: reuses its run's wording, counts and example."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from checkers.api import Operation
from checkers.counter_examples.checked import CheckedHistory, key_name
from checkers.counter_examples.counter_example import CounterExample
from checkers.counter_examples.finding import ExplainedAnomaly
from checkers.history.builder import load_history
from checkers.history.columns import History
from checkers.history.meta import Meta
from checkers.linearizability.decision import DEFAULT
from checkers.report.log_result import LogResult, log_result
from checkers.results.call_results import ExampleOperation
from checkers.results.linearizability_result import Linearizability, LogAnomaly
from checkers.results.result_warnings import OWN_NODES

LogJudge = Callable[[History], Linearizability | None]


@dataclass(frozen=True, slots=True)
class RunResult:
    """The `system` of a run with its settings. The others are set if the run's report shows why its logs are not
    linearizable; `example` has the operations of the checked history that `logs` draws."""

    system: str
    logs: LogResult | None = None
    anomalies: tuple[LogAnomaly, ...] = ()
    example: CounterExample | None = None


def run_result(checked: CheckedHistory, judge_logs: LogJudge | None) -> RunResult:
    """Return what the report says of a run whose file can be read a second time."""
    history = load_history(checked.history.path)
    meta = history.meta
    system = "; ".join(filter(None, (OWN_NODES if meta.system == "python" else meta.system, _settings_text(meta))))
    is_same_question = checked.model_name == "append-log" and checked.options.get("init", DEFAULT) is DEFAULT
    if judge_logs is None or not is_same_question or checked.decision.verdict != "invalid":
        return RunResult(system)
    result = judge_logs(history)
    if result is None or result.worst is None:
        return RunResult(system)
    return RunResult(system, log_result(result), result.anomalies, _example(checked, result.worst))


def _example(checked: CheckedHistory, anomaly: LogAnomaly) -> CounterExample | None:
    """Return the example of an anomaly as operations of the checked history; None if that lacks one of them."""
    lines = {one.line for one in anomaly.example}
    candidates = [op for op in checked.interpreted[0].operations if op.invoked_line in lines]
    operations = tuple(op for one in anomaly.example if (op := _operation(one, candidates)) is not None)
    if not operations or len(operations) < len(anomaly.example):
        return None
    finding = ExplainedAnomaly(anomaly.kind, anomaly.text, None, operations)
    return CounterExample(operations, finding, anomaly.kind, key_name(checked.key_of(operations[0])))


def _operation(wanted: ExampleOperation, candidates: Sequence[Operation]) -> Operation | None:
    """One call is an operation for each attempt or each returned message. Return the last that fits best."""
    of_call = [op for op in reversed(candidates) if op.invoked_line == wanted.line]
    return max(of_call, key=lambda op: (wanted.message in (op.result or ()), op.outcome == "ok"), default=None)


def _settings_text(meta: Meta) -> str:
    """Return the mode of a run, and the settings that decide what its acknowledgements promise."""
    settings = meta.settings or {setting.name: setting.value for setting in meta.started.settings}
    mode = [f"mode {meta.mode}"] if meta.mode else []
    return ", ".join([*mode, *(f"{name}={value}" for name, value in settings.items())])
