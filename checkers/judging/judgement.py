"""`judge`: loads the history of a run, chooses the checks that it needs, runs them, and returns the verdict.

`run_verdict` combines their results. Judging a stored history again gives the same verdict, since no check uses a clock
or random numbers. Only the cost depends on the machine, and whether a search exceeds its budget, which makes its check
unknown.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial, reduce
from pathlib import Path
from typing import Any, Final

from checkers.check_budget import DEFAULT_BUDGET, Budget, record_within_budget
from checkers.check_catalogue import CHECKERS as CHECKERS
from checkers.checks.declaration import AfterRestart
from checkers.checks.declaration import Checker as Checker
from checkers.checks.noted_exemptions import noted_exemptions
from checkers.checks.service import progress_with_quorum
from checkers.declarations.check_names import NAMES, CheckCode, code_of, is_check_file, known_words
from checkers.explanation.losses.loss_faults import with_blamed_faults
from checkers.facts.facts import Facts, gather
from checkers.history.builder import build_history, load_history
from checkers.history.columns import History
from checkers.history.event import Event
from checkers.history.stored_plan import planned_checks
from checkers.judging.run_exemptions import judge_with_commands, judge_with_stalls
from checkers.judging.run_verdict import message_checks, not_applicable, unreadable_verdict, verdict_of
from checkers.judging.server_evidence import with_server_evidence
from checkers.node_logs.traces import Recognizer
from checkers.results.verdict import CRASHED_EXPLANATION, Record, Validity, Verdict
from checkers.text.formatting import crash_text
lazy from checkers.export.user_checks import UserCheck, user_records

UNPROMISED_SERVICE: Final = Checker(
    name=progress_with_quorum.NAME,
    title=progress_with_quorum.TITLE,
    check=progress_with_quorum.check_unpromised_service,
    applies=progress_with_quorum.has_unpromised_service,
)
"""Takes the place of progress-with-quorum in a run whose system promises no time for its recovery."""

_BY_NUMBER: Final = sorted(CHECKERS, key=lambda checker: list(NAMES).index(checker.name))
REQUIRED: Final = tuple(checker.name for checker in _BY_NUMBER if checker.is_required)
"""The codes of the checks without which no run is valid."""
ALWAYS: Final = tuple(checker.name for checker in _BY_NUMBER if not checker.can_be_waived)
"""Those that are required even if a run declares them as not applicable."""


def _waived_checkers(history: History) -> set[str]:
    """Return the codes of the checks that do not apply to a run, by its own word or by its workload."""
    declared = not_applicable(history).keys() - ALWAYS
    return (declared - {CheckCode.OPERATIONS_LINEARIZABLE}) | message_checks(history)


def _demanded_checkers(history: History, folder: Path | None) -> list[str]:
    """Return the codes of the checks that the run's plan adds, or that enforce its bounds. Nothing waives these."""
    pops = bool(history.lab("receive"))
    from_programs = history.meta.traits.from_programs
    of_bounds = [bound.check_for(pops=pops, from_programs=from_programs) for bound in history.meta.bounds.in_force()]
    return [*planned_checks(history, folder), *of_bounds]


def required_checkers(history: History, folder: Path | None = None) -> tuple[str, ...]:
    """Return the codes of the checkers without which a run cannot be valid. `folder` has its plan."""
    names = list(REQUIRED)
    names += [checker.name for checker in _BY_NUMBER if checker.required_if(history.meta)]
    names += [code_of(word) for word in history.meta.required]
    waived = _waived_checkers(history)
    applicable = [name for name in names if name not in waived]
    return tuple(dict.fromkeys([*applicable, *_demanded_checkers(history, folder)]))


def _applies(checker: Checker, facts: Facts) -> bool:
    """Tell whether a check applies to a run. If its test crashes, the check runs, and reports the problem itself."""
    try:
        return checker.applies(facts)
    except Exception:
        return True


def record_with_faults(check: Callable[[Facts], Record], facts: Facts) -> Record:
    """Run a check, and then add the faults that are blamed for its losses. If that crashes, the record stays as the
    check has made it, with a note of the crash."""
    record = check(facts)
    try:
        return with_blamed_faults(facts, record)
    except Exception as error:
        return replace(record, details={**record.details, CRASHED_EXPLANATION: crash_text(error)})


def _record_with_exemptions(checker: Checker, facts: Facts) -> Record:
    """Run a check, and add the exemptions that all checks have in common."""
    check = partial(record_with_faults, checker.check)
    record = judge_with_stalls(partial(judge_with_commands, check), facts)
    return reduce(Record.with_exemption, noted_exemptions(facts, record), record)


def run_checker(checker: Checker, facts: Facts, budget: Budget) -> Record:
    """Run one check. An exception or an exceeded budget makes its record unknown, never valid. A violation from
    before the restart of a cluster that hung stays, even if the restart has repaired it."""
    check = partial(_record_with_exemptions, checker)
    record = record_within_budget(checker.name, checker.title, check, facts.before_restart or facts, budget)
    if facts.before_restart is None or facts.restart is None or checker.after_restart is AfterRestart.NEVER:
        return record
    if facts.restart.doubtful and checker.after_restart is AfterRestart.IF_NOTHING_REMOVED:
        return record
    later = record_within_budget(checker.name, checker.title, check, facts, budget)
    return record if record.valid is Validity.INVALID and later.valid is not Validity.INVALID else later


def check_words() -> tuple[str, ...]:
    """Return the names and codes of all checks, also of those that a program has added to `CHECKERS`."""
    return tuple(dict.fromkeys((*known_words(), *(checker.name for checker in CHECKERS))))


def judge(
    history: History | Path | str | Iterable[Event],
    dumps_dir: Path | str | None = None,
    only: Sequence[str] | None = None,
    *,
    without: Sequence[str] = (),
    budget: Budget = DEFAULT_BUDGET,
    recognize: Recognizer | None = None,
    model: Any = None,
    user_checks: Mapping[str, UserCheck] | None = None,
    stored: Sequence[Record] = (),
    progress: Callable[[str], None] = lambda _step: None,
) -> Verdict:
    """Judge a run.

    `history` is a file, events in memory or a loaded history. `dumps_dir` is the folder with the run's plan and the
    dumps of the replicas, by default that of the file. `only` names the checks to run, `without` those to leave out
    beside the plan's; without a required check the verdict is unknown, unless another check finds a violation.
    Raises `HistoryError` for a file that is not a history, `KeyError` for a check that does not exist, and `OSError`
    if a file cannot be opened.

    `recognize` names the known defects of the tested system that the evidence of a loss matches. `model` judges the
    operations of a workload without messages; a run whose workload has a model of its own is unknown without it.
    So is one that requires a user's check which `user_checks` lacks; its keys are the names of the files.
    The `stored` records stand in for those of the same checks. `progress` is told each step as it begins.
    """
    only_codes = None if only is None else _codes_of(only)
    without_codes = _codes_of(without)
    folder = None if dumps_dir is None else Path(dumps_dir)
    if isinstance(history, (str, Path)):
        folder = folder or Path(history).parent
        history = load_history(history)
    elif not isinstance(history, History):
        history = build_history(history)
    progress("finding the fate of each message")
    try:
        facts = gather(history, folder, model)
    except Exception as error:
        return unreadable_verdict(history, required_checkers(history, folder), error)
    if only is None:
        without_codes += planned_checks(history, folder, removed=True)
    selected = _selected_checkers(facts, folder, only_codes, without_codes)
    records = []
    for number, checker in enumerate(selected, 1):
        progress(f"check {number} of {len(selected)}: {checker.title}")
        records.append(run_checker(checker, facts, budget))
    if user_checks or any(map(is_check_file, facts.history.meta.required)):
        records += user_records(facts, user_checks or {}, budget)
    records = list({record.checker: record for record in (*records, *stored)}.values())
    verdict = compose(facts, records, folder, recognize)
    repeat_by_code = {checker.name: partial(run_checker, checker, facts, budget) for checker in selected}
    return with_server_evidence(verdict, facts, folder, recognize, repeat_by_code)


def _codes_of(words: Sequence[str]) -> list[str]:
    """Return the codes of checks that are given by name or code. Raises `KeyError` for one that does not exist."""
    for word in words:
        if word not in check_words():
            raise KeyError(f"there is no checker {word}; there are {', '.join(NAMES.values())}")
    return [code_of(word) for word in words]


def _selected_checkers(
    facts: Facts, folder: Path | None, only: Sequence[str] | None, without: Sequence[str]
) -> list[Checker]:
    """Return the checks to run: those in `only`, or else all that apply or are required. Those in `without` and those
    that the run waives are left out."""
    if only is None:
        required = required_checkers(facts.history, folder)
        wanted = [checker for checker in CHECKERS if _applies(checker, facts) or checker.name in required]
    else:
        wanted = [checker for checker in CHECKERS if checker.name in only]
    waived = _waived_checkers(facts.history)
    wanted = [checker for checker in wanted if checker.name not in waived]
    is_left_out = all(checker.name != UNPROMISED_SERVICE.name for checker in wanted)
    if (
        is_left_out
        and (only is None or UNPROMISED_SERVICE.name in only)
        and _applies(UNPROMISED_SERVICE, facts.before_restart or facts)
    ):
        wanted.append(UNPROMISED_SERVICE)
    return [checker for checker in wanted if checker.name not in without]


def compose(
    facts: Facts, records: Sequence[Record], folder: Path | None = None, recognize: Recognizer | None = None
) -> Verdict:
    """Compose the records of one run into its verdict. `folder` is that of the run; the advice may name its plan."""
    return verdict_of(facts, records, required_checkers(facts.history, folder), folder, recognize)
