"""The last phase of a run: merges the event logs of all processes into the history, and runs the checkers on it."""

import shlex
import time
from collections.abc import Mapping
from typing import Final

from lab.errors import InterruptedJudgingError
from lab.recording.merge import merge_journals, remove_journals
from lab.recording.rundir import RunDir
from lab.show import Show
from lab.stages.results.cpu_tuning import tuned_for_computing
from lab.stages.results.trusted_code import TrustedCode
lazy from checkers.history.builder import load_history
lazy from checkers.results.verdict import Verdict
lazy from lab.stages.results.judged_run import judge_run
lazy from lab.stages.results.stored_verdict import store_first_verdict

SHOWN_AFTER_S: Final = 2.0  # the steps of a shorter judging are not shown


@tuned_for_computing()
def judge_recording(folder: RunDir, sizes: Mapping[str, int], trusted: TrustedCode, show: Show) -> Verdict:
    """Merge a finished run's journals into one history, run the checks, and return the verdict.

    Also writes verdict.json and report.html. ``sizes`` has each journal's expected bytes. Raises SetupError for a
    damaged journal. The journals are deleted only after all their events were read from the history.
    """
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
        verdict = judge_run(folder.path, trusted, history=history, progress=progress)
        progress("writing the report")
        return store_first_verdict(folder, verdict, history, trusted.model)
    except KeyboardInterrupt:
        raise InterruptedJudgingError(
            f"interrupted while the run was judged; its recording stays: lab report {shlex.quote(str(folder.path))}"
        ) from None
    finally:
        show.close()
