"""The public `checkers.check` and `write_report`: check a history's linearizability, and write its HTML report.

They add one thing to `checkers.api`: for the history of a lab run, the result under the model `append-log` agrees with
the line `linearizable` in that run's verdict.
"""

import os
from dataclasses import replace
from pathlib import Path
from typing import Any

from checkers import api
from checkers.api import BUDGET, RUN_METHOD, HistoryLike, ModelLike
from checkers.declarations.check_names import CheckCode
from checkers.linearizability.decision import DEFAULT, Budget, Decision, Delivery, Engine, Level, NullRead
from checkers.results.linearizability_result import NO, UNKNOWN
from checkers.results.verdict import Validity
lazy from checkers.counter_examples.checked import CheckedHistory
lazy from checkers.counter_examples.counter_example import counter_example
lazy from checkers.history.builder import load_history
lazy from checkers.judging.judgement import judge
lazy from checkers.report.history_page.page import render_page
lazy from checkers.safe_files import replace_file


def check(
    history: HistoryLike,
    model: ModelLike,
    *,
    init: Any = DEFAULT,
    null_read: NullRead = "observed",
    budget: Budget = BUDGET,
    delivery: Delivery | None = None,
    engine: Engine = "auto",
    level: Level | None = None,
) -> Decision:
    """Decide whether a history is linearizable under a model.

    `history` is a `History`, a file, or operations; `model` is one of `checkers.MODELS` or an object of a `Model`
    class. `init` is the initial state. `null_read` says what a register's read of null means. `budget` limits the
    search; beyond it the verdict is `unknown`. `level` is the isolation level of transactions. Operations with
    different values of `key` belong to independent objects. A history without a read that succeeded is `unknown`.
    Raises `FormatError`, `HistoryError` if an operation does not fit the model, and `OSError`.
    """
    if model == "append-log":
        history = api.loaded_history(history, model, init)
    decision = api.check(
        history, model, init=init, null_read=null_read, budget=budget, delivery=delivery, engine=engine, level=level
    )
    if not (decision or decision.is_vacuous) or model != "append-log" or not isinstance(history, api.History):
        return decision
    is_whole_run = history.format == "lab" and history.events > 0  # a part of a file has no count of events
    return _with_answer_of_run(decision, Path(history.path)) if is_whole_run else decision


def write_report(history: HistoryLike, model: ModelLike, path: str | os.PathLike[str], **options: Any) -> Decision:
    """Check a history, write its page to `path`, and return the decision.

    The history, the model and the `options` are those of `check`, which also says what is raised.
    """
    model = model() if isinstance(model, type) else model
    loaded = api.loaded_history(history, model, options.get("init"))
    checked = CheckedHistory(loaded, model, check(loaded, model, **options), options)
    replace_file(Path(path), render_page(checked, counter_example(checked)), is_named=True)
    return checked.decision


def _with_answer_of_run(decision: Decision, path: Path) -> Decision:
    """Return a valid decision about the history in a run's folder, unless the run's line says no or unknown.

    That line also knows what no operation shows, such as an incomplete final read.
    """
    path = path.resolve()
    if path.name != "history.jsonl.zst" or not path.is_file():  # a pipe can be read only once
        return decision
    checks = (CheckCode.LOG_FOLLOWS_TIME, CheckCode.READ_AS_WRITTEN)
    line = judge(load_history(path, folder=path.parent), path.parent, checks).linearizable
    for answer, validity in ((NO, Validity.INVALID), (UNKNOWN, Validity.UNKNOWN)):
        if line is not None and answer in (line.sends, line.reads):
            return replace(
                decision, validity=validity, method=RUN_METHOD, reasons=(line.render(),), order=None, is_vacuous=False
            )
    return decision
