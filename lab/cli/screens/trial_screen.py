"""Renders the terminal result of `lab try`, which tests the user's own producer and consumer programs under faults."""

from collections.abc import Mapping
from dataclasses import replace

from checkers.declarations.check_names import CheckCode, name_of
from checkers.programs.result import NOT_TRIED
from checkers.results.reasons import SentenceKind
from lab.apps.programs.trial_result import OF_OTHER_CHECKS, TrialResult
from lab.cli.screens.output_device import Screen
from lab.cli.screens.result_screen import command_lines, render_screen
from lab.recording.rundir import RunDir
from lab.stages.results.stored_verdict import summary_of
from nodes.terminal import visible


def trial_text(trial: TrialResult, screen: Screen, unmasked: Mapping[str, str] = frozendict()) -> str:
    """Return the screen of a trial. The findings about programs are never shortened, since they name
    keys and remedies. What was not tried is listed only for a pass. A terminal gets the ``unmasked`` form of
    its commands, and a file or a pipeline's log does not."""
    if (verdict := trial.judged) is None:
        return f"{trial.verdict}: {trial.explanation}"
    summary = summary_of(verdict, None if trial.report is None else RunDir(trial.report.parent))
    headline = trial.explanation.partition("\n")[0]
    own = (sentence.text for sentence in summary.sentences if _is_about_programs(sentence.kind, sentence.check))
    replaced = {*own, *(finding.text for finding in trial.findings if finding.kind != OF_OTHER_CHECKS)}
    reasons = [text for text in summary.why if text not in replaced and text != headline]
    texts = [one.text for one in trial.findings if one.kind not in (NOT_TRIED, OF_OTHER_CHECKS)]
    lines = [line for text in texts for line in text.splitlines() if line != headline]
    if trial.verdict == "invalid":
        lines.append(f"To repeat it, add --seed {summary.seed}.")
    if texts and not trial.has_begun:  # the other checks can only add that nothing was sent
        reasons = []
    details = [row for line in lines for row in ([visible(line)] if line.startswith(" ") else screen.wrapped(line))]
    for untried in (one.text for one in trial.findings if one.kind == NOT_TRIED and verdict):
        sentence, _, command = untried.partition("\n")
        command = unmasked.get(command, command) if screen.is_terminal else command
        details += [*screen.wrapped(sentence), *(command_lines(screen, command) if command else ())]
    # The findings count the duplicates, without the keys that a restarted producer has used again.
    shown = replace(summary, why=(headline, *reasons), second_copies=None)
    return render_screen(verdict, shown, screen, details=details)


def _is_about_programs(kind: SentenceKind, check: str) -> bool:
    return kind is SentenceKind.RESULT or check == name_of(CheckCode.PROGRAMS_GO_ON)
