"""The last phase of a run: merges the journals into the history, and lets the checkers judge it."""

import shlex
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from lab.errors import InterruptedJudgingError
from lab.plans.plan import Plan
from lab.recording.merge import merge_journals, remove_journals
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.systems import product_of

if TYPE_CHECKING:
    from checkers.verdict import Verdict


def own_model(plan: Plan) -> Any:
    """Return the user's model for the plan's workload, or None. This executes the plan's files, so call it only for a
    plan that the user has just run."""
    workload = product_of(plan).workload(plan)
    return None if workload is None else workload.own_model


def judge_recording(
    folder: RunDir, sizes: Mapping[str, int], without: Sequence[str], show: Show, model: Any = None
) -> "Verdict":
    """Merge a finished run's journals into one history, delete them, run the checks, and return the verdict.

    Also writes verdict.json and report.html. ``sizes`` has each journal's expected bytes, ``without`` the checks to
    skip, and ``model`` a custom consistency model. Raises SetupError for a damaged journal.
    """
    from lab.run.judging import judge_run  # imported late, because numpy and the templates would delay the start

    try:
        show.line(f"judging {merge_journals(folder, sizes)} events")
        remove_journals(folder)
        return judge_run(folder, without, model)
    except KeyboardInterrupt:
        raise InterruptedJudgingError(
            f"interrupted while the run was judged; its recording stays: lab report {shlex.quote(str(folder.path))}"
        ) from None
