"""Runs `lab search` on a server with a planted bug until a run exposes the bug, and stores how long that took.

`lab search` stores each run as it ends, and continues after an interruption. The score follows from those runs alone.
"""

import contextlib
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from benches.java_coverage.builds import ProbedBuild
from benches.java_coverage.reports import Branches, branches_by_area
from benches.java_coverage.servers import SERVERS
from benches.planted_bugs.builds import prepared_version
from benches.planted_bugs.lab_process import running_lab
from benches.planted_bugs.subjects import SUBJECTS, Kind, Subject
from checkers.safe_files import replace_file
from lab.batch.origin import Origin, OriginMeter
from lab.batch.real_search.examined_run import Category
from lab.batch.real_search.search_runs import SearchRun
from lab.batch.result_file import END, code_digest, has_runs_of_other_code
from lab.errors import SetupError
from lab.recording.rundir import SEARCH

SEEDS_BETWEEN_ROUNDS: Final = 1000
SEEDS_BETWEEN_SUBJECTS: Final = 37
"""Subjects begin with different seeds, so that one lucky seed does not decide all their searches."""
MAX_UNKNOWN_RUNS: Final = 1  # of a control of failovers
POLL_INTERVAL_S: Final = 2.0


class FailedRun(msgspec.Struct, frozen=True, kw_only=True):
    """An invalid run of a search."""

    seed: int
    after_s: float  # from the start of the search to this run's verdict
    shows: tuple[str, ...]  # violations, or the ids of known defects
    folder: str | None


class Score(msgspec.Struct, kw_only=True):
    """What a search has shown, up to its first run that counts."""

    code: str  # the digest of the lab's sources
    runs: int = 0
    unknown: int = 0  # includes the runs that did not start
    found: FailedRun | None = None
    known_defects: list[FailedRun] = []
    stalls: list[FailedRun] = []
    other_findings: list[FailedRun] = []
    branches: dict[str, Branches] = {}  # by area of the code, if the search has measured them
    origin: Origin | None = None  # of the call in which the search ended

    def add_miss(self, run: SearchRun, accepted_defects: Sequence[str]) -> None:
        """Record a run that did not hit the searched bug, unless it passed.

        It counts as one of: no verdict (`unknown`), a known defect of the vendor, a stall, or another finding.
        """
        symptom = run.outcome.symptom
        if symptom is None:
            if not run.outcome.passed:
                self.unknown += 1
        elif symptom.known_loss in accepted_defects:
            self.known_defects.append(_as_failed_run(run, shows=run.outcome.known_losses))
        else:
            summary = _as_failed_run(run, shows=[f"{symptom.check}/{symptom.anomaly or symptom.category}"])
            if symptom.category is Category.STALL:
                self.stalls.append(summary)
            else:
                self.other_findings.append(summary)


def score_of(subject: Subject, runs: Sequence[SearchRun]) -> Score:
    """Return the score of a search: count and classify its runs, up to the first one that shows the subject's bug."""
    score = Score(code=code_digest())
    accepted_defects = subject.accepted
    for run in runs:
        score.runs += 1
        if evidence := subject.harm.shown_by(run.outcome, accepted_defects):
            score.found = _as_failed_run(run, evidence)
            break
        score.add_miss(run, accepted_defects)
    return score


def _as_failed_run(run: SearchRun, shows: Sequence[str]) -> FailedRun:
    """Return the summary of a failed run for a search's result. `shows` names its violations or known defects."""
    return FailedRun(seed=run.seed, after_s=run.ended_s, shows=tuple(shows), folder=run.outcome.folder)


@dataclass(frozen=True, slots=True)
class Search:
    """One search of a subject. Its files are in a folder below `out`."""

    subject: Subject
    first_seed: int
    within_s: int
    out: Path

    @property
    def folder(self) -> Path:
        """The folder with this search's result, the output of `lab search`, and its runs."""
        return self.out / self.subject.name / f"from-{self.first_seed}-for-{self.within_s}s"

    def stored_score(self) -> Score | None:
        """Return the search's saved result, or None if the search has not ended."""
        path = self.folder / "score.json"
        return msgspec.json.decode(path.read_bytes(), type=Score) if path.exists() else None

    def has_passed(self) -> bool:
        """Return whether the search has ended. A control of failovers must also be without an unexplained finding, and
        have a verdict in nearly all runs."""
        score = self.stored_score()
        if score is None or self.subject.kind is not Kind.FAILOVER_CONTROL:
            return score is not None
        return not score.other_findings and score.unknown <= MAX_UNKNOWN_RUNS

    def arguments(self, version: str) -> list[str]:
        """Return the command line for `lab search`. It keeps going after a failed run, which may show another bug."""
        cluster = self.subject.cluster
        accepted = self.subject.accepted if self.subject.harm.defects else ["known"]
        return [
            "search",
            *([str(cluster.plan)] if cluster.plan else []),
            *cluster.options(version),
            *(f"--accept={defect}" for defect in accepted),
            f"--first={self.first_seed}",
            f"--within={self.within_s}s",
            *([f"--seeds={self.subject.kind.runs}"] if self.subject.kind.runs else []),
            "--keep-going",
            "--no-shrink",
            "--repeats=0",
            f"--out={self.folder}",
        ]

    def carry_out(self) -> Score:
        """Run or resume the search for the bug, and store and return its result. Raises SetupError if it ends early.

        Runs that another version of the lab has made are deleted first.
        """
        if any(map(has_runs_of_other_code, self._result_files())):
            shutil.rmtree(self.folder)  # `lab search` would start over, too
        score = self._final_score() or self._run_lab_search()
        if self.subject.kind is Kind.COVERAGE:
            build = self._probed_build()
            score.branches = branches_by_area(build.report(), build.server)
        replace_file(self.folder / "score.json", msgspec.json.encode(score))
        return score

    def _probed_build(self) -> ProbedBuild:
        """Return this search's copy of the server that records its coverage, after creating it if it is missing."""
        build = ProbedBuild(self.folder / "build")
        if not build.is_complete:
            build.create(SERVERS[self.subject.cluster.system], prepared_version(self.subject))
        return build

    def _run_lab_search(self) -> Score:
        """Run `lab search` until it has found the bug or used its time, and return the score. Raises SetupError."""
        log = self.folder / "output.txt"
        is_probed = self.subject.kind is Kind.COVERAGE
        version = str(self._probed_build().folder) if is_probed else prepared_version(self.subject)
        meter = OriginMeter()
        with running_lab(self.arguments(version), log) as process:
            while process.returncode is None:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(POLL_INTERVAL_S)
                if (score := self._final_score()) is not None:
                    score.origin = meter.origin()
                    return score
        raise SetupError(f"lab search ended early with the exit code {process.returncode}; see {log}")

    def _result_files(self) -> list[Path]:
        """Return the files in which `lab search` has stored the results of its runs."""
        return list(self.folder.glob(f"{SEARCH}/*/results.jsonl"))

    def _final_score(self) -> Score | None:
        """Return the search's result from its newest file of runs; None until it has found the bug or has ended."""
        newest = max(self._result_files(), key=lambda path: path.stat().st_mtime, default=None)
        if newest is None:
            return None
        lines = newest.read_bytes().splitlines(keepends=True)[1:]  # the first one describes the search
        # A line without a newline is incomplete. The line `END` marks a finished search.
        runs = [msgspec.json.decode(line, type=SearchRun) for line in lines if line.endswith(b"\n") and line != END]
        score = score_of(self.subject, runs)
        has_ended = END in lines and any(run.outcome.ran for run in runs)
        return score if score.found or has_ended else None


def searches_by_round(
    subjects: Sequence[Subject], first_seed: int, count: int | None, within_s: int | None, out: Path
) -> list[Search]:
    """Plan `count` searches of each server (subject): first one of each server, then a second one, and so on.

    If `count` or `within_s` is None, the server's default applies. Seeds use the index in the full list `SUBJECTS`, so
    they do not depend on which servers are chosen.
    """
    searches = []
    counts = {subject: count or subject.kind.searches for subject in subjects}
    for round_number in range(max(counts.values())):
        for subject in subjects:
            if round_number < counts[subject]:
                seed_of_round = first_seed + round_number * SEEDS_BETWEEN_ROUNDS
                seed = seed_of_round + SUBJECTS.index(subject) * SEEDS_BETWEEN_SUBJECTS
                searches.append(Search(subject, seed, within_s or subject.kind.within_s, out))
    return searches
