"""`lab check FILE --model …`: checks whether a history of any test harness is linearizable, and renders the result.

Mistakes of the user (a wrong option, a damaged history, a broken model class) end with one sentence and exit code 2.
"""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from checkers.api import (
    RUN_METHOD,
    FormatError,
    History,
    HistoryError,
    judged_as,
    minimal,
)
from checkers.judging.run_logs import check
from checkers.linearizability.compiled import MissingCoreError
from checkers.linearizability.formats.fields import Fields, FieldsError
from checkers.linearizability.operations import ModelError
from checkers.linearizability.subhistory import linearization_rows, lines, lines_text
from checkers.results.verdict import Validity
from checkers.safe_files import WriteError, replace_file
from lab.cli.models.check_model_loading import is_in_users_code, load_model, user_error_text
from lab.cli.models.check_model_options import CheckOptions as CheckOptions
from lab.cli.models.check_model_options import parse_assumptions, parse_budget, parse_init
from lab.cli.models.check_model_output import (
    LAB_NOTE,
    ModelResult,
    interpretation_command,
    json_text,
    result_text,
    svg_text,
)
from lab.cli.models.run_models import meta_of_calls, run_model
from lab.errors import VERDICT_EXIT, ExitCode, PlanError, SetupError, deferred_write_error
lazy from checkers.counter_examples.checked import CheckedHistory
lazy from checkers.counter_examples.counter_example import counter_example
lazy from checkers.declarations.check_names import CheckCode
lazy from checkers.history.columns import History as RunHistory
lazy from checkers.report.history_page.page import render_page
lazy from checkers.report.history_page.run_result import run_result
lazy from checkers.results.linearizability_result import Linearizability
lazy from lab.stages.results.judged_run import judge_run
lazy from lab.stages.results.trusted_code import NO_CODE


def check_model(path: Path, options: CheckOptions, *, as_json: bool) -> tuple[ExitCode, str]:
    """Judge a file; return the exit code and the text for stdout. Raises PlanError for every mistake of the user."""
    is_run_file = options.model.endswith(".py") and meta_of_calls(path)
    model = run_model(options.model, path) if is_run_file else load_model(options.model)
    own = not isinstance(model, str)
    judging: dict[str, Any] = {
        "init": parse_init(options.init), "null_read": options.null_read, "budget": parse_budget(options.budget),
        "engine": options.engine, "delivery": options.delivery, "level": options.level,
    }  # fmt: skip
    with _user_errors(path, options.model if own else None):
        history = History.read(
            path,
            model,
            format=options.format,  # type: ignore[arg-type]
            failed_cas=options.failed_cas,  # type: ignore[arg-type]
            unknown_fields=options.unknown_fields,
            fields=options.fields,
            keyed=options.keyed,
            skip=options.skip,
            assume=parse_assumptions(options.assume),
        )
        model = judged_as(history, model) if own else model
        result = ModelResult(history, check(history, model, **judging))
        has_example = result.decision.validity is Validity.INVALID and result.decision.method != RUN_METHOD
        if has_example and options.minimize:
            result.small = minimal(history, model, decision=result.decision, **judging)
            result.small_decision = check(result.small.operations, model, **judging)
            with deferred_write_error():  # not `is_named`, since a link of this unasked name could lead anywhere
                replace_file(minimal_path(path), lines_text(lines(result.small.operations, own_model=own)))
                result.small_path = minimal_path(path)
        if has_example or options.report is not None:
            _describe(path, options, result, model, judging)
        if has_example and options.picture is not None:
            with deferred_write_error():
                replace_file(options.picture, svg_text(path, result).encode(), is_named=True)
                result.picture_path = options.picture
        order = result.decision.linearization() if options.linearization is not None else None
        if order is not None and options.linearization is not None:
            result.ordered = True
            with deferred_write_error():
                rows = linearization_rows(order, result.decision.operations.operation)
                replace_file(options.linearization, lines_text(rows), is_named=True)
                result.order_path = options.linearization
        code = VERDICT_EXIT[result.decision.verdict]
        text = json_text(path, options, result) if as_json else result_text(path, options, result)
    return code, text


def _describe(path: Path, options: CheckOptions, result: ModelResult, model: Any, judging: dict[str, Any]) -> None:
    """Add the counter-example to a result, and write the page if one is asked for. Only these need the imports."""
    checked = CheckedHistory(result.history, model, result.decision, judging)
    result.example = counter_example(checked, result.small)
    can_be_read_again = path.is_file() and not path.is_relative_to("/dev")
    if result.history.format == "lab" and checked.model_name == "append-log" and can_be_read_again:
        result.run = run_result(checked, partial(_logs_of_run, path.parent))
    if options.report is None:
        return
    page = render_page(
        checked,
        result.example,
        command=shlex.join(["lab", "check", str(path), *options.typed()]),
        commands=[interpretation_command(path, options, reading) for reading in result.decision.readings],
        fields=Fields.of(options.fields),
        notes=[LAB_NOTE] if result.history.format == "lab" else [],
        run=result.run,
    )
    with deferred_write_error():
        replace_file(options.report, page, is_named=True)
        result.report_path = options.report


def _logs_of_run(folder: Path, history: RunHistory) -> Linearizability | None:
    """Return what a run's verdict says about linearizability, which needs only two of its checks."""
    checks = (CheckCode.LOG_FOLLOWS_TIME, CheckCode.READ_AS_WRITTEN)
    return judge_run(folder, NO_CODE, history=history, only=checks).linearizable


@contextmanager
def _user_errors(path: Path, own_model: str | None) -> Iterator[None]:
    """Turn errors that a user can cause into a PlanError of one sentence."""
    try:
        yield
    except FieldsError as error:
        raise PlanError(str(error)) from None
    except (FormatError, HistoryError) as error:
        text = str(error)
        raise PlanError(text if text.startswith(str(path)) else f"{path}: {text}") from None
    except WriteError:
        raise
    except OSError as error:
        raise PlanError(f"cannot read history {path}: {error.strerror or error}") from None
    except PlanError:
        raise
    except ModelError as error:
        raise PlanError(f"--model {own_model}: {error}") from None
    except MissingCoreError:
        raise SetupError(
            "--engine core: the compiled core is not there; install a C compiler (Debian: gcc) and brokerlab again, or "
            "leave the option out: the verdict is the same, only slower"
        ) from None
    except RecursionError as error:
        if own_model is not None and is_in_users_code(error, own_model):
            raise PlanError(f"--model {own_model} failed: {user_error_text(error)}") from None
        raise PlanError(f"{path}: a value is nested too deeply to be compared") from None
    except Exception as error:
        if own_model is None or not is_in_users_code(error, own_model):
            raise
        raise PlanError(f"--model {own_model} failed: {user_error_text(error)}") from None


def minimal_path(path: Path) -> Path:
    """Return the file in the current folder to which --minimize writes a part of this history."""
    name = path.name
    for ending in (".zst", ".zstd", ".gz"):
        name = name.removesuffix(ending)
    return Path(f"{name.rsplit('.', 1)[0] or name}.minimal.jsonl")
