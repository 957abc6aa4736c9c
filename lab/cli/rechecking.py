"""Runs the checkers again on a stored history, for `lab check`, `lab show` and `lab report`."""

import shlex
from collections.abc import Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from checkers.declarations.check_names import NAMES, CheckCode, code_of, is_check_file, known_words
from checkers.history.event import HistoryError
from checkers.text.escaping import visible_line
from lab.cli.screens.verdict_output import json_text, planted
from lab.errors import VERDICT_EXIT, ExitCode, PlanError, SetupError
from lab.plan.synonyms import did_you_mean
from lab.recording.rundir import RunDir
from lab.show import progress_display
from lab.stages.results.run_folders import require_run
from nemesis.parsing.suggest import similar, synonym
lazy from checkers.history.builder import load_history
lazy from checkers.results.verdict import Record, Verdict
lazy from lab.cli.console import RUNS, RunPath
lazy from lab.cli.models.run_models import run_model
lazy from lab.cli.screens.model_hint import missing_model_text
lazy from lab.cli.screens.result_screen import check_text, result_text
lazy from lab.hosts.manifest import boot_id, owner_of
lazy from lab.recording.merge import merge_again
lazy from lab.stages.results.judged_run import check_words, judge_run
lazy from lab.stages.results.settings import stored_plan
lazy from lab.stages.results.stored_checks import stored_records
lazy from lab.stages.results.stored_verdict import store_report, store_verdict, unrepeated_checks
lazy from lab.stages.results.trusted_code import code_in_files

HISTORY = "history.jsonl.zst"


def history_of(path: Path) -> Path:
    """Return the history file in a run's folder; a path to a file is returned as it is. Raises PlanError without one.

    A run that was killed left only the journals of its processes. They are merged now, unless the machine went down in
    the meantime: then the journals may lack events that were not synced.
    """
    if not path.is_dir():
        return path
    history = path / HISTORY
    if history.exists():
        return history
    folder = RunDir(path)
    if not folder.plan.exists():
        raise PlanError(f"{path} is not a run: it has no {HISTORY}")
    owner = owner_of(folder.manifest)
    if owner is not None and owner.alive():
        raise PlanError(f"{path} has no {HISTORY} yet: its lab still runs (pid {owner.pid})")
    advice = f"the same plan and seed again: lab replay {shlex.quote(str(path))}"
    if owner is None:  # a simulation has no manifest
        raise PlanError(f"{path} has no {HISTORY}: the run has not ended yet, or its lab was killed; {advice}")
    if owner.boot_id != boot_id():
        raise PlanError(
            f"{path} is a run without a {HISTORY}, and its journals may be incomplete, since the machine went down; "
            f"{advice}"
        )
    try:
        count = merge_again(folder)
    except FileNotFoundError:
        raise PlanError(f"{path} has no {HISTORY}: no client recorded an operation; {advice}") from None
    except OSError as error:
        raise SetupError(f"cannot write {history}: {error.strerror}") from None
    progress_display().line(f"the run ended before its journals were merged; merged {count} events")
    return history


def check_history(
    path: Path, only: Sequence[str], *, as_json: bool, verbose: bool = False, model: str | None = None
) -> tuple[ExitCode, str]:
    """Carry out `lab check`. A truncated history is judged up to its last event, and its verdict is at best unknown."""
    verdict, folder = judge_history(path, only, model)
    code = VERDICT_EXIT[verdict.valid.word]
    if as_json:
        return code, json_text(verdict, folder)
    text = result_text(verdict, folder, verbose=verbose and not only)
    return code, "\n\n".join([text, *(check_text(verdict, Path(name).name) for name in only)])


def judge_history(
    path: Path, only: Sequence[str], model: str | None = None, *, stored: list[Record] | None = None
) -> tuple[Verdict, RunDir | None]:
    """Judge a stored history. `model` is the value of --model. Files in `only` are users' checks, which are added.

    With the list `stored`, a check whose code is not given keeps its stored record, which is appended to the list.
    Returns the verdict, and the run's folder if the history belongs to one. Raises PlanError.
    """
    check_files = [name for name in only if is_check_file(name)]
    only = [name for name in only if not is_check_file(name)]
    for name in only:
        if name not in check_words():
            raise PlanError(unknown_check_text(name, check_words()))
    folder = path if path.is_dir() else None
    path = history_of(path)
    trusted = code_in_files(check_files, run_model(model, path))
    try:
        history = load_history(path, folder=folder)
        if stored is not None and path.name == HISTORY:
            stored += stored_records(RunDir(path.parent), history.meta, trusted)
        verdict = judge_run(path.parent, trusted, history=history, only=only or None, stored=stored or ())
    except HistoryError as error:
        if folder is None and (request := missing_model_text(path)):
            raise PlanError(request) from None
        hint = "; a history of another harness is judged as a model: lab check FILE --model fifo-queue, register, …"
        raise PlanError(f"{error}{hint if error.line == 1 and not error.truncated else ''}") from None
    except OSError as error:
        plan = RunDir(path.parent).plan
        unread = f"the plan {plan}" if Path(error.filename or "").name == plan.name else f"history {path}"
        raise PlanError(f"cannot read {unread}: {error.strerror}") from None
    return verdict, RunDir(path.resolve().parent) if path.name == HISTORY else None


def parse_show_arguments(run: str | None, check: str | None) -> tuple[Path, str | None]:
    """Interpret the arguments of `lab show`: return the run's folder and the check, or None for all.

    A single argument may name a run or a check. Raises PlanError for an unknown name.
    """
    if check is None and (run in known_words() or is_check_file(run or "")):
        check = run
        run = None
    if check is not None and check not in known_words() and not is_check_file(check):
        raise PlanError(unknown_check_text(check, known_words()))
    name = run or "latest"
    path = Path(RunPath().convert(name, None, None))
    if not path.exists() and check is None and (hint := check_hint(name, known_words())):
        raise PlanError(f"no run and no check is called {name}{hint}")
    return (path if path.exists() else require_run(name, RUNS).path), check


def show_run(path: Path, check: str | None, model: str | None = None, check_files: Sequence[str] = ()) -> str:
    """Carry out `lab show`: render one check in full, or all tables of a run. Only `check_files` and `model` are
    executed; the user's other checks have their stored results."""
    only = () if check is None or is_check_file(check) else (check,)
    if only and code_of(only[0]) == CheckCode.PROGRESS_WITH_QUORUM:
        # Asked for alone, it would demand progress even of a system that promises none, unlike the run's verdict.
        verdict, _ = judge_history(path, check_files, model)
        if (record := verdict.record(only[0])) is not None:
            return check_text(replace(verdict, records=(record,)), only[0])
    stored: list[Record] = []
    verdict, folder = judge_history(path, (*only, *check_files), model, stored=stored)
    text = result_text(verdict, folder, verbose=True) if check is None else check_text(verdict, check)
    shown = [record for record in stored if check is None or record.checker == code_of(check)]
    return "\n\n".join([text, *map(_stored_note, shown)])


def _stored_note(record: Record) -> str:
    option = f"--checker {record.name}" if is_check_file(record.checker) else "--model FILE.py"
    return visible_line(f"{record.name}: this is the stored result; {option} runs the check again")


def report_again(
    path: Path,
    *,
    as_json: bool = False,
    verbose: bool = False,
    model: str | None = None,
    check_files: Sequence[str] = (),
) -> tuple[ExitCode, str]:
    """Carry out `lab report`: judge a run again and replace its verdict and report."""
    folder = RunDir(path.resolve())
    if not folder.path.is_dir():
        raise PlanError(f"{path} is not a run: there is no such folder")
    history_of(path)
    stored = stored_plan(folder)
    trusted = code_in_files(check_files, run_model(model, folder.history))
    try:
        history = load_history(folder.history, folder=folder.path)
        verdict = judge_run(folder.path, trusted, history=history)
        if unrepeated := unrepeated_checks(folder, verdict, history):
            kept = "verdict and report stay" if folder.report.exists() else "verdict stays"
            progress_display().line(f"the stored {kept}: {', '.join(unrepeated)} could not run again")
            if not folder.report.exists():
                store_report(folder, verdict, history, trusted.model)
        else:
            store_verdict(folder, verdict, history, trusted.model)
    except HistoryError as error:
        raise PlanError(str(error)) from None
    except OSError as error:
        if error.filename == str(folder.history):
            raise PlanError(f"cannot read history {folder.history}: {error.strerror}") from None
        raise
    code = VERDICT_EXIT[verdict.valid.word]
    if as_json:
        return code, json_text(verdict, folder, planted(stored))
    return code, result_text(verdict, folder, verbose=verbose)


_SUBJECTS: Final = {
    **dict.fromkeys(("lost", "loss", "losses", "missing", "messages", "durability"), ("acknowledged-survive",)),
    **dict.fromkeys(("downtime", "outage", "outages", "rto", "availability", "recovery"), ("recovery-time",)),
    **dict.fromkeys(("duplicates", "redelivered", "redeliveries", "consumers", "unhandled"), ("delivery",)),
    **dict.fromkeys(("order", "ordering", "reordered", "offsets"), ("read-as-written",)),
    **dict.fromkeys(("replicas", "diverged", "divergence"), ("replicas-agree",)),
    **dict.fromkeys(("fault", "faults", "nemesis"), ("faults-proven",)),
    **dict.fromkeys(("leader", "leaders", "elections"), ("one-leader-per-term",)),
    **dict.fromkeys(("crash", "crashes"), ("processes-healthy",)),
    **dict.fromkeys(("stall", "stalls"), ("progress-with-quorum",)),
    "rpo": ("loss-per-fault",),
}
_NO_CHECKS: Final = {
    "lineari": "`lab show` has a section on linearizability, and `lab open` draws its counter-example",
    "logs": "`lab show` quotes the unusual lines, and `lab logs NODE` prints all",
    "report": "`lab open` shows the report",
}
"""The beginnings of subjects that no single check has, with where to find them."""


def check_hint(word: str, known: Iterable[str]) -> str:
    """Return the end of the error about a word that is none of the `known` checks; empty if nothing is near."""
    for beginning, hint in _NO_CHECKS.items():
        if word.lower().startswith(beginning):
            return f"; {hint}"
    names = list(known)
    return did_you_mean(synonym(word, names, _SUBJECTS) or similar(word, names))


def unknown_check_text(word: str, known: Iterable[str]) -> str:
    """Return the error about a word that is none of the `known` checks."""
    return f"unknown checker {word!r}" + (check_hint(word, known) or f"; known: {', '.join(NAMES.values())}")
