"""The last phase of a run: merges the journals into the history, and lets the checkers judge it."""

import shlex
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from lab.errors import InterruptedJudgingError
from lab.plans.plan import Plan
from lab.plans.user_files import check_files
from lab.recording.merge import merge_journals, remove_journals
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.systems import product_of

if TYPE_CHECKING:
    from checkers.export.user_checks import UserCheck
    from checkers.verdict import Verdict

SHOWN_AFTER_S: Final = 2.0  # the steps of a shorter judging are not shown


def own_model(plan: Plan) -> Any:
    """Return the user's model for the plan's workload, or None. This executes the plan's files, so call it only for a
    plan that the user has just run."""
    workload = product_of(plan).workload(plan)
    return None if workload is None else workload.own_model


def own_checks(plan: Plan) -> "dict[str, UserCheck]":
    """Return the user's checks of a plan by their names. Like `own_model`, this executes the plan's files."""
    if not check_files(plan):
        return {}
    from lab.extensions.checks import checks_in
    from lab.extensions.loading import files_of

    files = files_of(plan)
    return checks_in(files[name] for name in check_files(plan))


def judge_recording(
    folder: RunDir,
    sizes: Mapping[str, int],
    without: Sequence[str],
    show: Show,
    model: Any = None,
    user_checks: "Mapping[str, UserCheck] | None" = None,
) -> "Verdict":
    """Merge a finished run's journals into one history, run the checks, and return the verdict.

    Also writes verdict.json and report.html. ``sizes`` has each journal's expected bytes, ``without`` the checks to
    skip, and ``model`` a custom consistency model. Raises SetupError for a damaged journal. The journals are deleted
    only after all their events were read from the history.
    """
    from checkers.history.builder import load_history  # imported late: numpy and the templates would delay the start
    from lab.run.verdict.judging import judge_run

    began_s = time.monotonic()

    def progress(step: str) -> None:
        if time.monotonic() - began_s >= SHOWN_AFTER_S:
            show.progress(f"judging · {step}")

    try:
        count = merge_journals(folder, sizes, progress)
        show.line(f"judging {count} events")
        progress("reading the history")
        history = load_history(folder.history, folder=folder.path)
        if history.damage is None and len(history) == count:
            remove_journals(folder)
        return judge_run(folder, without, model, user_checks=user_checks, history=history, progress=progress)
    except KeyboardInterrupt:
        raise InterruptedJudgingError(
            f"interrupted while the run was judged; its recording stays: lab report {shlex.quote(str(folder.path))}"
        ) from None
    finally:
        show.close()
