"""Turns the verdict of a run into a command's exit code and its output, as text or as JSON."""

from collections.abc import Sequence

import msgspec

from lab.errors import VERDICT_EXIT, ExitCode
from lab.recording.rundir import RunDir
lazy from checkers.results.verdict import Verdict
lazy from lab.cli.screens.result_screen import result_text
lazy from lab.plan.plan import Plan
lazy from lab.stages.results.stored_verdict import summary_of


def verdict_output(
    verdict: Verdict, folder: RunDir, plan: Plan, *, as_json: bool, verbose: bool
) -> tuple[ExitCode, str]:
    """Return the exit code and the text for stdout of a run that has just been judged."""
    code = VERDICT_EXIT[verdict.valid.word]
    if as_json:
        return code, json_text(verdict, folder, planted(plan))
    return code, result_text(verdict, folder, verbose=verbose, expected=plan.judge.expect)


def planted(plan: Plan) -> tuple[str, ...]:
    """Return all planted flaws of a plan: those of the nodes, of the nemesis and of the clients."""
    return (*plan.flaws, *plan.lever_flaws, *plan.client_flaws)


def json_text(verdict: Verdict, folder: RunDir | None, flaws: Sequence[str] = ()) -> str:
    """Render the verdict as JSON: first the summary, which is the same for all judging commands, then details."""
    value = {**summary_of(verdict, folder).to_json(), **verdict.details_json()}
    if flaws:
        value["flaws"] = list(flaws)
    return msgspec.json.encode(value).decode()
