"""The entry point of the child process in which a batch, such as a search or a comparison, carries out one run."""

import atexit
import contextlib
import ctypes
import gc
import os
import pickle
import signal
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

from lab.recording.phases import ENDED_PHASES, Phase


def main() -> None:
    """Carry out a plan and write the result to a file, as a pickled Verdict or LabError.

    The arguments are the plan's file, the folder of runs, the result file, and the id of the parent process, which
    waits for the result; ``--options=FILE``, with pickled fields of `RunOptions`, and ``--replay=FOLDER``
    may follow.
    """
    gc.disable()  # collections would take a fifth of the time of these imports
    import lab.run  # noqa: F401
    from checkers.results.verdict import Verdict
    from lab.cli.console import enter_namespace
    from lab.cli.options.plan_with_options import tables_of
    from lab.cli.run_and_judge import carry_out_checked
    from lab.errors import LabError
    from lab.load.workers.worker import PR_SET_PDEATHSIG
    from lab.recording.rundir import RunDir
    from lab.stages.checking.checked_plan import check_tables
    from lab.stages.checking.options import RunOptions

    gc.freeze()  # the imported modules stay, so no collection here or in a forked worker needs to search them
    gc.enable()
    atexit.register(gc.freeze)
    plan, out, result, caller, *flags = sys.argv[1:]
    path_of = {name: Path(value) for name, _, value in (flag.partition("=") for flag in flags)}
    ended_phases = Path(result).with_name(ENDED_PHASES)
    report_phase = partial(_report_phase, ended_phases)
    result_or_error: Verdict | LabError
    try:
        fields = pickle.loads(path_of["--options"].read_bytes()) if "--options" in path_of else {}
        options = RunOptions(**fields)
        tables, source = tables_of(Path(plan), options, is_trusted=False)  # it may come from somebody else's run
        if not tables.get("simulated"):
            enter_namespace()
        if sys.platform == "linux":
            ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM)
        if os.getppid() != int(caller):
            return  # the parent ended before the death signal was set: nobody needs a verdict
        replayed = RunDir(path_of["--replay"]) if "--replay" in path_of else None
        checked = check_tables(tables, source)
        signal.signal(signal.SIGTERM, lambda *_: _die_unless_recorded(ended_phases))
        run_result = carry_out_checked(checked, Path(out), on_phase_end=report_phase, replayed=replayed)
        result_or_error = replace(run_result.verdict, folder=str(run_result.folder.path))
    except LabError as error:
        result_or_error = error
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # Python removes a handler when it begins to exit
    Path(result).write_bytes(pickle.dumps(result_or_error))


def _die_unless_recorded(ended_phases: Path) -> None:
    """Handle SIGTERM whenever the run does not: it ends this process, unless only the verdict is left to deliver."""
    if not (ended_phases / Phase.DRAIN).exists():
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.raise_signal(signal.SIGTERM)


def _report_phase(folder: Path, phase: Phase) -> None:
    """Tell the parent that a phase has ended. If that fails, the parent only starts its next run later."""
    with contextlib.suppress(OSError):
        (folder / phase).touch()


if __name__ == "__main__":
    main()
