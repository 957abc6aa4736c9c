"""Judges the recording of a user's own programs, and writes its report page: the same as for a run of the lab."""

import contextlib
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from checkers.safe_files import replace_file
from checkers.text.passwords import masked_command
from lab.errors import LabError
from lab.interpreter import python_command
from lab.programs.application_history import (
    Acknowledgement,
    Finding,
    Handling,
    Reading,
    application_events,
    application_meta,
    with_other_client,
)
from lab.recording.event import Event, encode_line
from lab.recording.merge import merge_journals
from lab.recording.rundir import RunDir
from lab.run.lab_journal import started
from lab.stored.outcome import Outcome, read_outcome
from lab.systems.interface.programs import ProgramGuide

PROGRAMS: Final = "programs"
"""The journal with what the programs reported. The faults are in the journal of the lab."""
SUMMARY: Final = "summary.md"
JUDGE_S: Final = 120.0
THE_TEST: Final = "the test"  # stands for a program in the report


class ApplicationRecording:
    """What one test saw of the user's programs. ``answer`` is that of the cluster to the command ``record``.
    ``has_topics`` says whether the lab has created topics for them."""

    def __init__(self, answer: Mapping[str, Any], *, has_topics: bool = True) -> None:
        self._start_ns = int(answer["start_ns"])
        self.guide = ProgramGuide(**answer["guide"])
        self.readings: list[Reading] = []
        self.findings: list[Finding] = []
        self.handling: Handling | None = None
        claims = answer["meta"]["claims"]
        self.recovery_s: float = claims.get("recovery_s", 0.0)
        self.redelivery_s: float = (claims.get("consumer_timer") or {}).get("seconds", 0.0)
        self.caveats: list[str] = claims.get("caveats", [])
        """What a reader of any result must know about the cluster."""
        settings = {k: v for k, v in self.guide.changed_settings.items() if has_topics or not k.startswith("topic.")}
        if changed := ", ".join(f"{key}={shlex.quote(value)}" for key, value in settings.items()):
            self.caveats = [*self.caveats, f"The servers differ from their vendor's defaults: {changed}."]
        self._cluster_meta: Mapping[str, Any] = {**answer["meta"], "claims": {**claims, "caveats": self.caveats}}

    def write_report(
        self,
        folder: RunDir,
        acknowledgements: Sequence[Acknowledgement],
        programs: Sequence[str],
        topic: str,
        habits: Sequence[str] = (),
    ) -> Outcome | str:
        """Judge what was recorded so far and write its page, as the function `write_report` does. ``programs`` has the
        names of all programs, and ``topic`` is that of keys that the test has looked for nowhere. ``habits`` say how
        the programs were seen to send."""
        name, command = test_and_command()
        start, cluster_meta = {**started(self._start_ns), "command": command}, self._cluster_meta
        if {one.program for one in acknowledgements} != {THE_TEST}:
            cluster_meta = with_other_client(cluster_meta, self.guide, habits)
        events = application_events(
            acknowledgements,
            self.readings,
            programs,
            topic,
            self._start_ns,
            time.monotonic_ns(),
            self.findings,
            self.handling,
        )
        return write_report(folder, [application_meta(cluster_meta, name, start, programs), *events])


def test_and_command() -> tuple[str, str]:
    """Return the name of the running test, or of the program without one, and the command that repeats it."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]  # "tests/test_orders.py::test_one (call)"
    if test:
        return test.rpartition("::")[2], shlex.join(["pytest", test])
    program = Path(sys.argv[0]).name
    return program, masked_command([program, *sys.argv[1:]])


def write_report(folder: RunDir, events: Iterable[Event]) -> Outcome | str:
    """Write the history, the verdict and the page into the folder of a background cluster. Returns the outcome, or the
    reason why there is none.

    Another process judges the history: its imports take long, and warnings of theirs could fail the user's test.
    """
    try:
        replace_file(folder.journal(PROGRAMS), b"".join(encode_line(event) + b"\n" for event in events))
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
    with contextlib.suppress(OSError):  # the page has all of it
        replace_file(folder.path / SUMMARY, _summary(outcome, folder.report.name).encode())
    return outcome


def _summary(outcome: Outcome, report: str) -> str:
    """Render verdict, cause and advice as Markdown, for the summary of a CI job."""
    return "\n".join([f"### brokerlab: {outcome.verdict}", "", *outcome.markdown_items(report), ""])
