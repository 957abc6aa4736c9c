"""Carries out `lab run`, `check`, `show`, `report`, `doctor` and `clean`: returns an exit code and the text for stdout.

Plans, the runner and the checkers are imported where they are used, since imports take most of a short command's time.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.check_names import NAMES, CheckCode, code_of, is_check_file, known_words
from checkers.history.event import HistoryError
from checkers.text.escaping import visible_line
from checkers.text.passwords import masked_text, secrets_in
from lab.errors import VERDICT_EXIT, ExitCode, PlanError, SetupError, storage_refusal
from lab.plan.mistakes import OPTIONS, ParsedToml, value_at
from lab.plan.shipped_plans import find_plan
from lab.plan.synonyms import did_you_mean
from lab.plan.toml_reader import read_source
from lab.recording.rundir import RunDir
from lab.show import Show, progress_display
from lab.stages.results.run_folders import require_run
from nemesis.parsing.suggest import similar, synonym
lazy from checkers.history.builder import load_history
lazy from checkers.results.verdict import Record, Verdict
lazy from lab.cli.console import RUNS, RunPath
lazy from lab.cli.doctor import features
lazy from lab.cli.models.run_models import run_model
lazy from lab.cli.options.files_as_plan import refuse_users_files
lazy from lab.cli.plan_on_files import tables_with_files
lazy from lab.cli.screens.model_hint import missing_model_text
lazy from lab.cli.screens.result_screen import check_text, result_text
lazy from lab.hosts.kernel.netns import NamespaceError
lazy from lab.hosts.manifest import boot_id, clean, owner_of
lazy from lab.hosts.privileges import abilities
lazy from lab.hosts.privileges.abilities import REQUIRED
lazy from lab.plan.other_system import for_system, with_default_release
lazy from lab.plan.plan import Plan
lazy from lab.plan.planfile import plan_tables, stands_for_default_plan
lazy from lab.recording.merge import merge_again
lazy from lab.recording.phases import OnPhaseEnd
lazy from lab.run import RunResult, run_plan
lazy from lab.stages.checking.checked_plan import CheckedPlan, check_plan, check_tables, plan_of_tables
lazy from lab.stages.checking.machine import refuse_lacking
lazy from lab.stages.checking.options import RunOptions, apply_options, default_tables, option_origins
lazy from lab.stages.checking.upgrade import with_upgrade
lazy from lab.stages.results.judged_run import check_words, judge_run
lazy from lab.stages.results.settings import stored_plan
lazy from lab.stages.results.stored_checks import stored_records
lazy from lab.stages.results.stored_verdict import store_report, store_verdict, summary_of, unrepeated_checks
lazy from lab.stages.results.trusted_code import code_in_files
lazy from lab.stages.results.unplanned import refuse_unplanned
lazy from lab.systems.interface.plan_settings import added_by_lab

HISTORY = "history.jsonl.zst"
CHOICE_WITHOUT_FILES: Final = "--cluster and --topic choose among your files, as in: lab run demo conf/ --topic orders"


def tables_of(path: Path | None, options: RunOptions, *, is_trusted: bool = True) -> tuple[dict[str, Any], ParsedToml]:
    """Read the tables of a plan and lay the options over them. `path` is a file or the name of a shipped plan.

    Without a path the plan is empty; a compose file in its place is the system of the default plan. The returned source
    locates mistakes in the plan. Only if the plan `is_trusted` is the folder that it names read, and does a path as its
    version count as --version, since that program is executed. Raises PlanError.
    """
    if path is not None and stands_for_default_plan(path):
        if options.system or options.files:
            surplus = "--system" if options.system else options.files
            raise PlanError(f"{path} is a compose file, and so the system; leave out {surplus}")
        return tables_to_run(None, replace(options, system=str(path)))
    if path is not None and is_trusted:
        refuse_users_files(path)
    source = ParsedToml(OPTIONS) if path is None else read_source(find_plan(path))
    if path is not None and is_trusted and (options.files or value_at(source.tables, ("cluster", "files")) is not None):
        return _with_options(*tables_with_files(path, options))
    if options.cluster_of_files or options.topic_of_files:
        raise PlanError(CHOICE_WITHOUT_FILES)
    source = for_system(source, options.system)
    if is_trusted and options.version is None:
        options = replace(options, version=_path_of_build(source.tables))
    return _with_options(source.tables, source, options)


def _path_of_build(tables: Mapping[str, Any]) -> str | None:
    """Return a plan's version if it is a path, and otherwise None."""
    cluster = tables.get("cluster")
    version = cluster.get("version") if isinstance(cluster, Mapping) else None
    return version if isinstance(version, str) and "/" in version else None


def _with_options(
    tables: Mapping[str, Any], source: ParsedToml, options: RunOptions
) -> tuple[dict[str, Any], ParsedToml]:
    """Lay the options over the tables of a source, or over default ones. The returned source has the origins of the
    settings that this adds. Raises PlanError."""
    merged = apply_options(tables, options)
    source = replace(source, origins={**source.origins, **option_origins(merged, options)})
    if options.upgrade_to is None:
        return merged, source
    upgraded = with_upgrade(merged, source, options.upgrade_to, apply_options(source.tables, options))
    return upgraded, replace(source, origins={**source.origins, **added_by_lab(merged, upgraded)})


def tables_to_run(path: Path | None, options: RunOptions) -> tuple[dict[str, Any], ParsedToml]:
    """The same for `lab run` and `lab try`, which use the default plan without a path. Raises PlanError."""
    if path is not None:
        return tables_of(path, options)
    if options.cluster_of_files or options.topic_of_files:
        raise PlanError(CHOICE_WITHOUT_FILES)
    tables = with_default_release(default_tables(options), options.system)
    return _with_options(tables, ParsedToml(OPTIONS), options)


def plan_of(path: Path | None, options: RunOptions) -> Plan:
    """Return the plan of a file or name, or an empty one, with the options laid over it. Raises PlanError."""
    return plan_of_tables(*tables_of(path, options))


def tables_to_replay(path: Path) -> tuple[Mapping[str, Any], ParsedToml]:
    """Read the tables of the plan that is stored in a run's folder, or of a plan's file. Raises PlanError."""
    if path.is_dir():
        refuse_unplanned(RunDir(path))
    source = read_source(RunDir(path).plan, folder=path) if path.is_dir() else read_source(find_plan(path))
    return source.tables, source


def run_and_report(
    path: Path | None,
    options: RunOptions,
    out: Path,
    *,
    as_json: bool,
    began: float,
    show: Show | None = None,
    verbose: bool = False,
) -> tuple[ExitCode, str]:
    """Carry out `lab run`: read the plan, run it, and render the verdict."""
    tables, source = tables_to_run(path, options)
    result = carry_out_checked(check_tables(tables, source), out, show=show or progress_display(), began=began)
    return verdict_output(result.verdict, result.folder, result.plan, as_json=as_json, verbose=verbose)


def verdict_output(
    verdict: Verdict, folder: RunDir, plan: Plan, *, as_json: bool, verbose: bool
) -> tuple[ExitCode, str]:
    """Return the exit code and the text for stdout of a run that has just been judged."""
    code = VERDICT_EXIT[verdict.valid.word]
    if as_json:
        return code, json_text(verdict, folder, planted(plan))
    return code, result_text(verdict, folder, verbose=verbose, expected=plan.judge.expect)


def carry_out(plan: Plan, out: Path, *, show: Show | None = None, began: float | None = None) -> RunResult:
    """Check and run a plan. Raises PlanError, SetupError."""
    return carry_out_checked(check_plan(plan), out, show=show, began=began)


def carry_out_checked(
    checked: CheckedPlan,
    out: Path,
    *,
    show: Show | None = None,
    began: float | None = None,
    on_phase_end: OnPhaseEnd | None = None,
    replayed: RunDir | None = None,
) -> RunResult:
    """Run a plan that was checked. If the machine refuses something, the SetupError says what."""
    refuse_lacking(checked.plan)
    try:
        return run_plan(checked, out, show, began=began, on_phase_end=on_phase_end, replayed=replayed)
    except SetupError as error:  # it may quote a server, which may have printed its configuration
        error.args = (masked_text(str(error), secrets_in(plan_tables(checked.plan))),)
        raise
    except NamespaceError as error:
        raise SetupError(f"this machine refused network namespaces: {error}; `lab doctor` says what it lacks") from None
    except OSError as error:
        refusal = storage_refusal(error, out)
        if refusal is None:
            raise
        raise refusal from None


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


def planted(plan: Plan) -> tuple[str, ...]:
    """Return all planted flaws of a plan: those of the nodes, of the nemesis and of the clients."""
    return (*plan.flaws, *plan.lever_flaws, *plan.client_flaws)


def json_text(verdict: Verdict, folder: RunDir | None, flaws: Sequence[str] = ()) -> str:
    """Render the verdict as JSON: first the summary, which is the same for all judging commands, then details."""
    value = {**summary_of(verdict, folder).to_json(), **verdict.details_json()}
    if flaws:
        value["flaws"] = list(flaws)
    return msgspec.json.encode(value).decode()


def doctor_text() -> tuple[ExitCode, str]:
    """Carry out `lab doctor`: list the features of the lab, with what this machine lacks for them."""
    lines = []
    for feature, lacking in features():
        mark = "✓" if not lacking else "–" if feature.is_optional else "✗"
        lines.append(f"  {mark} {feature.name:<25} {feature.purpose}")
        if lacking:
            lines.append(f"      {lacking}")
    if abilities.missing(*REQUIRED):
        return ExitCode.SETUP_FAILED, "\n".join(["This machine cannot run clusters:", "", *lines])
    return ExitCode.VALID, "\n".join(["This machine can run clusters:", "", *lines])


def clean_text() -> str:
    """Carry out `lab clean`: remove leftovers of labs that ended, and list them."""
    lines = []
    for cleaned in clean():
        if cleaned.alive:
            lines.append(f"{cleaned.manifest}: its lab still runs, so nothing was removed")
        lines += [f"removed {thing}" for thing in cleaned.removed]
        lines += [f"kept {thing}" for thing in cleaned.kept]
    return "\n".join(lines) or "nothing was left behind"


# --- Suggests a check to somebody who has asked for its subject, as in `lab show lost`.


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
