"""Tells the reader of a failed test or of `lab try` what has happened: the verdict, the faults, and the last output.

This module also has the checkers judge the cluster, and writes the same HTML report as for `lab run`.
"""

import contextlib
import os
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from checkers.declarations.check_names import CheckCode
from checkers.document.blocks import Section
from checkers.document.markdown import to_markdown
from checkers.programs.lost_keys import loss_notes
from checkers.programs.result import NOT_TRIED, ProgramsResult, parse_programs_result
from checkers.results.reasons import SentenceKind
from checkers.results.result_warnings import ResultWarning, is_remarked
from checkers.results.summary import Summary
from checkers.results.verdict import Verdict
from checkers.safe_files import replace_file
from checkers.text.passwords import masked_text
from lab.apps.programs.application_report import ApplicationRecording
from lab.apps.programs.loss_explanation import render_loss, render_timeline
from lab.errors import LabError
from lab.interpreter import python_command
from lab.recording.merge import merge_journals
from lab.recording.rundir import RunDir
from lab.stages.results.footnotes import cause_items
from lab.stages.results.outcome import Outcome, read_outcome
from lab.stages.results.trusted_code import TrustedCode
from nodes.terminal import visible
lazy from checkers.history.builder import load_history
lazy from lab.stages.results.judged_run import judge_run
lazy from lab.stages.results.stored_verdict import store_verdict

LAST_LINES: Final = 10
OWN_TOPIC: Final = "leave it out of topics=[…], and call follow(NAME) so that faults hit its leader."
UNJUDGED_LOAD: Final = "The messages of the load were not judged: judge() was not called, or has failed."
_NO_CAUSES: Final = (SentenceKind.RESULT, SentenceKind.CAVEAT, SentenceKind.CHECK, SentenceKind.UNDECIDED_CHECKS)


class Reporter:
    """The explanations and the report of one recording. ``habits`` is `Cluster.habits`, and ``topic`` that of keys
    which were looked for nowhere."""

    def __init__(
        self,
        folder: RunDir,
        recording: ApplicationRecording,
        behaviours: Callable[..., Mapping[str, Sequence[str]]],
        topic: str,
    ) -> None:
        self._folder = folder
        self._recording = recording
        self._behaviours = behaviours
        self.topic = topic
        self.has_load = False  # the history is then the load's, and is written only for its verdict
        self.report: Path | None = None
        self.loss_text = ""  # the explanation of lost messages
        self.verdict_text = ""  # the verdict that the test has asked for, with its reasons
        self._is_judged = False  # for good, so that no later report may replace it
        self._judgement: list[str] = []  # cause, advice and the place of the report; empty until that is written
        self._reported_notes = 0
        self._judged_remarks: tuple[ResultWarning, ...] = ()

    @property
    def remarks(self) -> tuple[ResultWarning, ...]:
        """What limits the test's result: the warnings of its verdict, or without one those of the cluster."""
        return self._judged_remarks or self._recording.declared_warnings()

    def judge_programs(self, trusted: TrustedCode) -> Verdict:
        """Return the verdict of a recording without load, and write its report for the last time."""
        self._write_journals()
        verdict = _judge_journals(self._folder, trusted)
        self._is_judged = True
        self._take_summary(verdict.summary, has_loss=bool(verdict.summary.lost))
        return verdict

    def take_verdict(self, verdict: Verdict) -> None:
        """Keep the verdict that a test has asked for, with its reasons and advice, as the beginning of the failure's
        explanation."""
        summary = verdict.summary
        self._is_judged = True
        self.report = self._folder.report
        advice = (f"try: {command}" for command in summary.advice)
        self._judged_remarks = summary.remarks
        reasons = (text for text in summary.why[1:] if not is_remarked(text, summary.remarks))
        findings = [] if verdict else [one.text for one in programs_result(verdict).findings if one.kind != NOT_TRIED]
        known = [*summary.why[:1], *reasons]
        further = (line for text in findings for line in text.splitlines() if not any(line in one for one in known))
        sentences = dict.fromkeys((*known, *further, *(warning.text for warning in summary.remarks)))
        lines = [f"verdict: {summary.verdict}", *sentences, *summary.edits, *advice, f"report: {self.report}"]
        self.verdict_text = visible("\n".join(lines))

    def explain_loss(self, topic: str, lost: Sequence[str], checked: int) -> str:
        """Return the text that tells the user which messages (``lost``, of ``checked`` in all) a topic lacks, and why.

        The report is written first, since the cause comes from its verdict.
        """
        self._write_report(has_loss=True)
        recording = self._recording
        times_ns = recording.key_times_ns()
        all_ns = recording.acknowledged_ns()
        seen = recording.so_far()
        producers = seen.programs(program.name for program in recording.programs_with_lost_keys())
        notes = [note.text for one in producers for note in loss_notes(seen, one, one.acknowledged.counts, set(lost))]
        causes = [*notes, *(line for line in self._judgement if line not in notes)]
        return render_loss(topic, lost, checked, times_ns, recording.faults, recording.start_ns, causes, all_ns)

    def text(self, topics: Sequence[str], *, brief: bool, keeps_folder: bool) -> str:
        """Return the explanation of a failed test, for `Cluster.story`: the verdict, the faults, and the programs' last
        output.

        With ``brief`` the output is left out, and no report is written unless the folder is kept. ``topics`` are those
        that the lab has created.
        """
        recording = self._recording
        timeline = render_timeline(recording.faults, recording.start_ns, times=recording.acknowledged_ns())
        lines = [self.loss_text] if self.loss_text else list(timeline)
        lines += (warning.text for warning in self.remarks if warning.text not in self.verdict_text)
        if brief and not keeps_folder:
            return "\n".join(lines)
        if not self._judgement or len(recording.notes) > self._reported_notes:
            self._write_report(has_loss=False)
        if self.verdict_text or self.has_load:
            lines.insert(0, self.verdict_text or UNJUDGED_LOAD)
        else:
            lines = [*(line for line in self._judgement if line not in self.loss_text), *lines]
        if brief:
            return visible("\n".join(lines))
        return visible("\n".join([*lines, *self.last_output(topics)]))

    def last_output(self, topics: Sequence[str]) -> list[str]:
        """Return the last lines of each program, and where the nodes' logs are. ``topics`` is as for `text`."""
        refused_creations = self._behaviours(*topics)["creates"] if topics else ()
        lines = [f"A program creates a topic that the lab has made ({one}): {OWN_TOPIC}" for one in refused_creations]
        for program in self._recording.programs:
            last = [masked_text(line, self._recording.secrets) for line in program.output.splitlines()[-LAST_LINES:]]
            lines += [f"last output of {program.name}:", *(f"  {line}" for line in last or ["nothing"])]
        lines += dict.fromkeys(filter(None, (database.problem for database in self._recording.databases.values())))
        if not all(program.times or program.handled_ns for program in self._recording.programs):
            lines += self._recording.ask_missed_addresses() if self._recording.in_python else ()
        return [*lines, f"logs of all nodes: {self._folder.path}"]

    def _write_report(self, *, has_loss: bool) -> None:
        """Judge what was recorded so far, and write the page about it into the cluster's folder."""
        recording = self._recording
        # A final verdict must not be replaced, a run with the lab's own load gets its report from that load's verdict,
        # and without keys there is nothing to judge.
        if self._is_judged or self.has_load or not (recording.readings or recording.acknowledged_ns()):
            return
        self._reported_notes = len(recording.notes)
        try:
            self._write_journals()
            result = _judge_journals_in_subprocess(self._folder)
        except OSError as error:
            result = str(error)
        if isinstance(result, str):
            self._judgement = [f"no report: {result}"]
        else:
            self._take_summary(result, has_loss=has_loss)

    def _write_journals(self) -> None:
        """Write the recorded events into the cluster's folder for the checkers. They include how the producers that
        lost messages were seen to send, which may explain the loss."""
        behaviours = self._behaviours(programs=self._recording.programs_with_lost_keys())["sends"]
        self._recording.write_without_load(self._folder, self.topic, behaviours)

    def _take_summary(self, summary: Summary, *, has_loss: bool) -> None:
        """Keep the lines of a summary that the explanation shows: the causes of a loss, the advice, and the report's
        path."""
        self.report = self._folder.report
        self._judged_remarks = summary.remarks
        reasons = [sentence.text for sentence in summary.sentences if has_loss and sentence.kind not in _NO_CAUSES]
        causes = [text for text in reasons if not is_remarked(text, summary.remarks)]
        advice = [f"try: {command}" for command in summary.advice]
        self._judgement = [*causes, *summary.edits, f"report: {self.report}", *advice]


def programs_result(verdict: Verdict) -> ProgramsResult:
    """Return what a verdict says about users' programs, as its verdict.json has it."""
    details = (record.details for record in verdict.records if record.checker == CheckCode.PROGRAMS_GO_ON)
    return parse_programs_result(msgspec.to_builtins(next(details, {}), str_keys=True))


# --- Has the checkers judge a cluster that had only users' programs, and write the same page as for a run of the lab.

SUMMARY: Final = "summary.md"
JUDGE_S: Final = 120.0


def _judge_journals(folder: RunDir, trusted: TrustedCode) -> Verdict:
    """Return the verdict of a cluster's journals, and write the history, verdict.json and the page into its folder."""
    merge_journals(folder, {})
    history = load_history(folder.history, folder=folder.path)
    verdict = judge_run(folder.path, trusted, history=history)
    store_verdict(folder, verdict, history, trusted.model)
    _write_summary(folder, read_outcome(folder.verdict))
    return verdict


def _judge_journals_in_subprocess(folder: RunDir) -> Outcome | str:
    """Judge a cluster's journals by `lab report` in another process, and return the outcome or the reason why there is
    none.

    This is for a test that has not asked for a verdict, and that warnings from the checkers' imports could fail.
    """
    try:
        merge_journals(folder, {})
        judging = subprocess.run(
            python_command("lab", "report", str(folder.path)),
            capture_output=True,
            text=True,
            timeout=JUDGE_S,
            check=False,
            env={**os.environ, "OPENBLAS_NUM_THREADS": "1"},
        )
        outcome = read_outcome(folder.verdict) if folder.verdict.exists() else None
    except (LabError, OSError, ValueError, subprocess.TimeoutExpired) as error:
        return str(error)
    if outcome is None or not folder.report.exists():
        return judging.stderr.strip()[-500:] or f"lab report ended with {judging.returncode}"
    _write_summary(folder, outcome)
    return outcome


def _write_summary(folder: RunDir, outcome: Outcome) -> None:
    """Write verdict, cause and advice as Markdown, for the summary of a CI job."""
    summary = Section(f"brokerlab: {outcome.verdict}", [cause_items(outcome, folder.report.name)])
    with contextlib.suppress(OSError):  # the page has all of it
        replace_file(folder.path / SUMMARY, f"{to_markdown([summary], level=3)}\n".encode())
